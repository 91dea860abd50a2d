# Shell functions that let the nodes of the demo stand in for hosts. They act only on the processes and files in PATHMESH_DEMO_DIR.

NODE=n1

# Run a command on another node. All nodes share one working directory.
ssh() (
    NODE=$1
    shift
    eval "$*"
)

pathmesh() {
    if [ "$1" = demo ]; then command pathmesh "$@"; else command pathmesh demo on "$NODE" "$@"; fi
}

systemctl() {
    case $* in
    "start pathmesh" | "stop pathmesh") pathmesh demo "$1" "$NODE" > /dev/null ;;
    "enable --now pathmesh") pathmesh demo start "$NODE" > /dev/null ;;
    *) echo "systemctl $*: not simulated" >&2 && return 1 ;;
    esac
}

# Discard the database and the keys of the current node, and set it up again with the given command, which `demo on` would refuse.
reinstall() {
    local node=$PATHMESH_DEMO_DIR/$NODE
    systemctl stop pathmesh && rm -r "$node"/{state,keys} &&
        command pathmesh --config "$node/pathmesh.toml" "$@" --no-start && systemctl start pathmesh
}

# Reinstall the current node, and let it join through n1 as an editor.
rejoin() {
    ssh n1 pathmesh token create | reinstall join - --manage
}
