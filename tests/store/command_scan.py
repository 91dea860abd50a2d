"""A scan of Python source for commands whose variable parts bypass `shell_command`.

A command is text in backticks that has a lower-case word and arguments, or text that begins with a known program, either at the start
of a string or after a colon or "run". The scan does not follow variables, so it cannot see a command that is assembled in several steps.
"""

import ast
import re
from collections.abc import Iterator

_UNQUOTED = "\0"
_PROGRAMS = (
    r"pathmesh|multipathd (?:add|del|resize|show|fail|reinstate|\w+queueing)"
    r"|(?:multipath|iscsiadm|kpartx|journalctl|rm) -\S+"
    r"|dmsetup (?:remove|message|resume|suspend|table)|systemctl|blockdev|echo|chmod|chown|umount|swapoff|cryptsetup|mdadm|zpool|ssh"
    r"|sudo|dracut"
    r"|(?:pv|vg|lv)(?:change|create|extend|remove|resize|rename)|resize2fs|xfs_growfs|(?:qm|pct|virsh|pvesm) [a-z]+"
)
_IN_BACKTICKS = re.compile(r"(?:\./|--)?[a-z][\w./-]* .*\0", re.DOTALL)
_BARE = re.compile(rf"(?:^\s*|: +|\b[Rr]un )(?:{_PROGRAMS})(?= )(?:(?![.,:;] | \()[^`\n])*\0", re.MULTILINE)


def unquoted_commands(source: str) -> list[int]:
    """Return the numbers of the lines that interpolate an unquoted value into a command, or that quote with `shlex`."""
    return sorted(set(_scan(ast.parse(source))))


def _scan(tree: ast.AST) -> Iterator[int]:
    for node in ast.walk(tree):
        match node:
            case ast.Attribute(value=ast.Name(id="shlex"), attr="quote" | "join") | ast.ImportFrom(module="shlex"):
                yield node.lineno
            case ast.JoinedStr() | ast.BinOp() | ast.Call() if _has_unquoted_command(_template(node)):
                yield node.lineno


def _has_unquoted_command(template: str) -> bool:
    return bool(_BARE.search(template)) or any(_IN_BACKTICKS.match(span) for span in template.split("`")[1::2])


def _template(node: ast.expr) -> str:
    """Return the text of an expression, with a marker in place of each value that may need quotes."""
    match node:
        case ast.Constant(value=str(text)):
            return text
        case ast.JoinedStr(values=parts):
            return "".join(map(_template, parts))
        case ast.FormattedValue(value=value):
            return _template(value)
        case ast.BinOp(left=first, op=ast.Add(), right=second):
            return _template(first) + _template(second)
        case ast.IfExp(body=first, orelse=second) if _UNQUOTED not in _template(first) + _template(second):
            return _template(first)
        case ast.BinOp(left=ast.Constant(value=str(text)), op=ast.Mod()):
            return text.replace("%", _UNQUOTED)
        case ast.Call(func=ast.Attribute(value=ast.Constant(value=str(text)), attr="format")):
            return re.sub(r"\{[^}]*\}", _UNQUOTED, text)
        case ast.Call(func=ast.Attribute(value=ast.Constant(value=" "), attr="join"), args=[ast.List(elts=words) | ast.Tuple(elts=words)]):
            return " ".join(map(_template, words))
        case ast.Call(func=ast.Name(id="shell_command")):
            return "quoted"
        case ast.Name(id=name) | ast.Attribute(attr=name) if name.isupper() or name == "__version__":
            return name
    return _UNQUOTED
