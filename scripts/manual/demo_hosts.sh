# Shell functions that let the nodes of the demo stand in for hosts. They act only on the processes and files in PATHMESH_DEMO_DIR.

# Run a command with the agent and the settings of a node. All nodes share one working directory.
ssh() (
    export PATHMESH_SOCKET=$PATHMESH_DEMO_DIR/$1/run/pathmesh.sock PATHMESH_CONFIG=$PATHMESH_DEMO_DIR/$1/pathmesh.toml
    shift
    cd "$TMPDIR" && eval "$*"
)

# Start or stop the agent of the current node.
systemctl() {
    local node=${PATHMESH_CONFIG:?needs the prompt of a node}
    node=${node%/*}
    case $* in
    "start pathmesh")
        pathmesh agent < /dev/null >> "$node/agent.log" 2>&1 &
        until curl --silent --fail --output /dev/null --unix-socket "$PATHMESH_SOCKET" http://localhost/readyz; do
            kill -0 $! || { tail "$node/agent.log" && return 1; }
            sleep 0.1
        done
        ;;
    "stop pathmesh")
        # The agent holds this lock until it exits.
        if flock --nonblock "$node/state/lock" true; then return; fi
        kill "$(agent_pid)" && flock "$node/state/lock" true
        ;;
    *) echo "systemctl $*: not simulated" >&2 && return 1 ;;
    esac
}

# Print the ID of the process that listens on the current node's socket.
agent_pid() {
    python -c 'import socket, sys
with socket.socket(socket.AF_UNIX) as client:
    client.connect(sys.argv[1])
    print(client.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED))' "$PATHMESH_SOCKET"
}

# Discard the database and the keys of the current node, as a new installation does.
reinstall() {
    systemctl stop pathmesh && rm -r "${PATHMESH_CONFIG%/*}"/{state,keys}
}

# Reinstall the current node, and let it join through n1 as an editor.
rejoin() {
    reinstall && ssh n1 pathmesh token create | pathmesh join - --no-start && systemctl start pathmesh
}
