"""The API of a fake agent, served on a Unix socket."""

import difflib
import json
import operator
import re
import socketserver
from copy import deepcopy
from functools import reduce
from http import HTTPStatus
from http.server import BaseHTTPRequestHandler
from typing import Any
from urllib.parse import parse_qs, unquote, urlsplit

from agent.api.app import OPERATIONS
from agent.api.openapi import response_types
from agent.edits.draft import lun_changes
from store import section_config
from store.codes.entry import Severity
from store.codes.finding import finding_at
from store.text_decoding import read_text
from tests.agent.cli.fake_agent import LUN_A, LUN_B, FakeAgent
from tests.support.responses import complete

ACTOR = "9f3a21c04b6d4f0e8a2b7c1d5e6f7081"


class Refused(Exception):
    """An error that the fake agent returns as a problem document."""

    def __init__(self, status: int, code: str, detail: str, **more: Any) -> None:
        super().__init__(detail)
        self.status = status
        self.document = {"type": "about:blank", "title": code, "status": status, "code": code, "detail": detail, **more}


def _options_check(document: dict[str, dict[str, str]]) -> None:
    for key, options in document.items():
        if options.get("no-path-retry") == "banana":
            problem = {
                "code": "invalid-value",
                "key": key,
                "option": "no-path-retry",
                "message": "expected fail, queue or a number",
                "hint": "queue hangs when all paths are gone",
                "severity": "error",
            }
            first = {"code": "invalid", "message": "the edit is refused"}  # an error repeats its first problem
            raise Refused(422, first["code"], first["message"], problems=[first, problem])


def _located(message: str, line: int, column: int = 0, severity: Severity = Severity.WARNING) -> Any:
    return finding_at("syntax", "", message, severity=severity).at(line, column).problem_json()


def _completed(method: str, path: str, answer: Any) -> Any:
    """Add the required fields of the route's response that an answer omits."""
    for operation in OPERATIONS:
        if operation.method == method and path != "/v1/dump" and re.fullmatch(re.sub(r"\{[^}]+\}", "[^/]+", operation.path), path):
            return complete(reduce(operator.or_, response_types(operation)), answer)
    return answer


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    fake: FakeAgent

    def log_message(self, format: str, *args: Any) -> None:
        pass

    def address_string(self) -> str:
        return "unix"

    def _serve(self) -> None:
        split = urlsplit(self.path)
        query = {name: values[0] for name, values in parse_qs(split.query).items()}
        raw = self.rfile.read(int(self.headers.get("Content-Length") or 0))
        is_json = (self.headers.get("Content-Type") or "").startswith("application/json")
        body = json.loads(raw) if is_json else read_text(raw)
        self.fake.requests.append((self.command, self.path))
        if self.command != "GET":
            self.fake.bodies.append(body)
        parts = [unquote(part) for part in split.path.strip("/").split("/")]
        try:
            answer = self._route(parts, query, body)
        except Refused as refused:
            self._send(refused.status, json.dumps(refused.document), "application/problem+json")
            return
        if isinstance(answer, str):
            self._send(200, answer, "text/plain; charset=utf-8", self._etag(parts))
        else:
            self._send(200, json.dumps(_completed(self.command, split.path, answer)), "application/json", self._etag(parts))

    do_GET = do_POST = do_PUT = do_PATCH = do_DELETE = _serve

    def _etag(self, parts: list[str]) -> str:
        return self.fake.overrides_digest if parts[1:2] == ["overrides"] else self.fake.digest

    def _send(self, status: int, text: str, kind: str, etag: str = "") -> None:
        data = text.encode()
        self.send_response(status)
        self.send_header("Content-Type", kind)
        if etag:
            self.send_header("ETag", f'"{etag}"')
        if self.fake.chunked:
            self.send_header("Transfer-Encoding", "chunked")
            self.end_headers()
            for start in range(0, len(data), 100):
                piece = data[start : start + 100]
                self.wfile.write(f"{len(piece):x};x=y\r\n".encode() + piece + b"\r\n")
            self.wfile.write(b"0\r\nTrailer: 1\r\n\r\n")
        else:
            self.send_header("Content-Length", str(len(data)))
            self.end_headers()
            self.wfile.write(data)
        self.close_connection = True

    def _plain(self) -> bool:
        return (self.headers.get("Accept") or "").startswith("text/plain")

    def _guard(self, current: str) -> None:
        if self.fake.before_write:
            change, self.fake.before_write = self.fake.before_write, None
            change(self.fake)
            current = self.fake.digest
        given = self.headers.get("If-Match")
        if given is None:
            raise Refused(428, "digest-required", "a write names the digest it was made from")
        if given.strip('"') != current:
            raise Refused(412, "stale-digest", "the configuration has changed", digest=current)

    def _commit(self, after: dict[str, dict[str, str]], query: dict[str, str], reason: str | None) -> dict[str, Any]:
        fake = self.fake
        after = {key: options for key, options in after.items() if options or key.startswith("wwid/")}
        _options_check(after)
        open_keys = {conflict["key"] for conflict in fake.conflicts}
        changed = sorted(k for k in {*fake.document, *after} if fake.document.get(k) != after.get(k))
        for key in changed:
            if key in open_keys:
                raise Refused(409, "conflict-open", f"{key} has an open conflict")
        old, new = (section_config.format_document(d).splitlines(keepends=True) for d in (fake.document, after))
        diff = "".join(difflib.unified_diff(old, new, "before", "after"))
        dry = query.get("dry_run") == "true"
        before = fake.document
        if changed and not dry:
            fake.document, fake.last_reason = after, reason
            fake.counter += 1
        warnings = [
            {"code": "queue", "key": k, "option": "no-path-retry", "message": "processes hang", "severity": "warning"}
            for k in changed
            if after.get(k, {}).get("no-path-retry") == "queue"
        ]
        return {
            "digest": fake.digest,
            "overrides_digest": fake.overrides_digest,
            "edit": f"{ACTOR}:{fake.counter}" if changed and not dry else None,
            "changed": changed,
            "warnings": warnings,
            "diff": diff,
            "luns": [lun.json() for lun in lun_changes(before, after)],
            "removed": [key for key in changed if key.startswith(("wwid/", "storage/")) and key not in after],
            "dry_run": dry,
        }

    def _patched(self, key: str, body: dict[str, Any], query: dict[str, str]) -> dict[str, Any]:
        self._guard(self.fake.digest)
        after = deepcopy(self.fake.document)
        section = after.setdefault(key, {})
        section.update(body["set"])
        for name in body["delete"]:
            section.pop(name, None)
        return self._commit(after, query, body.get("reason"))

    def _route(self, parts: list[str], query: dict[str, str], body: Any) -> Any:
        if self.path in self.fake.answers:
            return self.fake.answers[self.path]
        if parts[0] != "v1":
            raise Refused(404, "not-found", HTTPStatus.NOT_FOUND.description, parameters={"unknown": "route"})
        handler = getattr(self, f"_{self.command.lower()}_{parts[1].replace('-', '_')}", None)
        if handler is None:
            raise Refused(404, "not-found", HTTPStatus.NOT_FOUND.description, parameters={"unknown": "route"})
        return handler(parts[2:], query, body)

    # config -------------------------------------------------------------------------------------------------

    def _get_config(self, rest: list[str], query: dict[str, str], body: Any) -> Any:
        fake = self.fake
        if not rest:
            if self._plain():
                return fake.text
            sections = [{"type": s.type, "id": s.id, "options": s.options} for s in section_config.parse(fake.text).sections]
            conflicts = [conflict["key"] for conflict in fake.conflicts]
            return {
                "digest": fake.digest,
                "sections": sections,
                "problems": fake.status["config"]["problems"],
                "conflicts": conflicts,
            }
        if rest == ["defaults"]:
            return {"digest": fake.digest, "options": fake.document.get("defaults", {})}
        kind = {"wwids": "wwid", "storages": "storage"}[rest[0]]
        if len(rest) == 2:
            key = f"{kind}/{rest[1]}"
            if key not in fake.document:
                raise Refused(404, "unknown-section", f"there is no {key}")
            return {"digest": fake.digest, kind: rest[1], "options": fake.document[key]}
        found = [(k.partition("/")[2], v) for k, v in sorted(fake.document.items()) if k.startswith(f"{kind}/")]
        if kind == "wwid":
            return {"digest": fake.digest, "wwids": [{"wwid": w, "options": o} for w, o in found]}
        return {"digest": fake.digest, "storages": [{"id": i, "type": o["type"], "options": o} for i, o in found]}

    def _put_config(self, rest: list[str], query: dict[str, str], body: Any) -> Any:
        self._guard(self.fake.digest)
        if isinstance(body, dict):
            assert body["sections"] == []
            return self._commit({}, query, body.get("reason"))
        parsed = section_config.parse(body)
        if parsed.issues:
            first = parsed.issues[0]
            problems = [_located(issue.message, issue.line, severity=Severity.ERROR) for issue in parsed.issues]
            raise Refused(400, "invalid-text", f"line {first.line}: {first.message}", problems=problems)
        if not parsed.sections and self.fake.document:
            raise Refused(422, "no-section", "there is no entry in it")
        return self._commit(section_config.to_document(parsed), query, query.get("reason"))

    def _post_config(self, rest: list[str], query: dict[str, str], body: Any) -> Any:
        self._guard(self.fake.digest)
        after = deepcopy(self.fake.document)
        if rest == ["import"]:
            return self._imported(query, body)
        if rest == ["edits"]:
            for change in body["changes"]:
                if change["key"] not in after:
                    raise Refused(404, "unknown-section", f"there is no {change['key']}")
                assert change["remove"] is True
                del after[change["key"]]
        elif rest == ["wwids"]:
            key = f"wwid/{body['wwid']}"
            if key in after:
                raise Refused(409, "exists", f"{key} exists already", hint="change it with PATCH")
            after[key] = dict(body["options"])
        else:
            key = f"storage/{body['id']}"
            if key in after:
                raise Refused(409, "exists", f"{key} exists already", hint="change it with PATCH")
            after[key] = {**body["options"], "type": body["type"]}
        return self._commit(after, query, body.get("reason"))

    def _imported(self, query: dict[str, str], text: str) -> Any:
        """Parse the section format for real. For multipath.conf, return only a note with a line number."""
        if "{" in text:
            notes = [_located(f"{text.splitlines()[1].strip()} is pinned", 2, 9)]
            return self._commit(self.fake.document, query, query.get("reason")) | {"format": "multipath.conf", "notes": notes}
        parsed = section_config.parse(text, lenient=True)
        notes = [_located(n.message, n.line) for n in parsed.notes]
        answer = self._commit(section_config.to_document(parsed), query, query.get("reason"))
        return answer | {"format": "section-config", "notes": notes}

    def _patch_config(self, rest: list[str], query: dict[str, str], body: Any) -> Any:
        kind = {"wwids": "wwid/", "storages": "storage/", "defaults": "defaults"}[rest[0]]
        key = kind + (rest[1] if len(rest) > 1 else "")
        if len(rest) > 1 and key not in self.fake.document:
            raise Refused(404, "unknown-section", f"there is no {key}")
        return self._patched(key, body, query)

    # overrides ----------------------------------------------------------------------------------------------

    def _get_overrides(self, rest: list[str], query: dict[str, str], body: Any) -> Any:
        text = self.fake.overrides
        return text if self._plain() else {"digest": self.fake.overrides_digest, "text": text}

    def _put_overrides(self, rest: list[str], query: dict[str, str], body: Any) -> Any:
        self._guard(self.fake.overrides_digest)
        if "multipaths" in body:
            raise Refused(422, "overrides-section", "line 1: multipaths belongs to the structured configuration")
        if query.get("dry_run") != "true":
            self.fake.overrides, self.fake.last_reason = body, query.get("reason")
        return self._commit(self.fake.document, query, None) | {
            "edit": f"{ACTOR}:9",
            "changed": ["overrides"],
            "diff": "+x\n",
        }

    def _delete_overrides(self, rest: list[str], query: dict[str, str], body: Any) -> Any:
        return self._put_overrides(rest, query, "")

    def _post_overrides(self, rest: list[str], query: dict[str, str], body: Any) -> Any:
        assert rest == ["check"]
        if "multipaths" in body:
            message = "multipaths belongs to the structured configuration"
            return {"problems": [{"code": "section", "key": "overrides", "message": message, "severity": "error"}]}
        if "bogus" in body:
            return {"problems": [_located("unknown keyword bogus", 1, body.index("bogus") + 1)]}
        return {"problems": []}

    # other routes---------------------------------------------------------------------------------------------

    def _get_status(self, rest: list[str], query: dict[str, str], body: Any) -> Any:
        config = {"digest": self.fake.digest, "overrides_digest": self.fake.overrides_digest}
        status = {**self.fake.status, "config": {**self.fake.status["config"], **config}}
        if rest != ["grouped"]:
            return status
        luns, groups, cells = [], [], []
        for lun in status["luns"]:
            luns.append({name: value for name, value in lun.items() if name != "nodes"} | {"group": len(groups)})
            groups.append({node: len(cells) + number for number, node in enumerate(lun["nodes"])})
            cells += lun["nodes"].values()
        return status | {"luns": luns, "groups": groups, "cells": cells}

    def _get_problems(self, rest: list[str], query: dict[str, str], body: Any) -> Any:
        if rest:
            raise Refused(404, "not-found", f"no problem {rest[0]}")
        return {
            "problems": [
                problem
                for problem in self.fake.status["problems"]
                if query.get("node") in (None, *problem["nodes"]) or not problem["nodes"]
            ]
        }

    def _get_matrix(self, rest: list[str], query: dict[str, str], body: Any) -> Any:
        resources = [
            {"kind": "multipath.map", "id": lun["wwid"], "alias": lun["alias"], "state": lun["state"], "nodes": lun["nodes"]}
            for lun in self.fake.status["luns"]
            if query.get("state") in (None, lun["state"]) and query.get("resource") in (None, lun["wwid"], lun["alias"])
        ]
        at = int(query.get("cursor", "0"))  # one resource per page
        following = str(at + 1) if at + 1 < len(resources) else None
        return {"version": 1, "kinds": ["multipath.map"], "resources": resources[at : at + 1], "next": following}

    def _get_luns(self, rest: list[str], query: dict[str, str], body: Any) -> Any:
        if rest != ["scan"]:
            for lun in self.fake.status["luns"]:
                if rest[0] in (lun["wwid"], lun["alias"]):
                    options = self.fake.document.get(f"wwid/{lun['wwid']}", {})
                    values = [{"option": name, "value": value, "source": "lun", "nodes": ["n1", "n2"]} for name, value in options.items()]
                    return lun | {"values": values}
            raise Refused(404, "not-found", f"LUN {rest[0]}: nobody sees it")
        seen = {"n1": {"paths": 2}, "n2": {"paths": 1}}
        entry = {"wwid": LUN_B, "vendor": "LIO-ORG", "product": "disk", "size_bytes": 67108864, "nodes": seen}
        return {"luns": [entry]}

    def _post_luns(self, rest: list[str], query: dict[str, str], body: Any) -> Any:
        assert rest[1] == "accept"
        if rest[0] == "nothing-usable":
            raise Refused(422, "nothing-usable", "n2: no path of it is usable, of 2 that are visible")
        accepted = [{"node": n, "paths": ["p1"], "given_up": ["p2"]} for n in body["nodes"] or ["n1", "n2"]]
        left_out = [] if body["nodes"] else [{"node": "n3", "code": "cell-unknown"}]
        dry = query.get("dry_run") == "true"
        return {"accepted": accepted, "left_out": left_out, "edit": None if dry else f"{ACTOR}:7", "dry_run": dry}

    def _get_conflicts(self, rest: list[str], query: dict[str, str], body: Any) -> Any:
        return {"conflicts": self.fake.conflicts}

    def _post_conflicts(self, rest: list[str], query: dict[str, str], body: Any) -> Any:
        conflict = next(c for c in self.fake.conflicts if c["key"] == rest[0])
        assert body["dots"] == [sibling["dot"] for sibling in conflict["siblings"]]
        value = conflict["siblings"][body["take"] - 1]["value"] if "take" in body else body["value"]
        open_ones = self.fake.conflicts
        self.fake.conflicts = [c for c in open_ones if c is not conflict]
        after = {k: v for k, v in self.fake.document.items() if k != rest[0]}
        answer = self._commit(after | ({rest[0]: value} if value is not None else {}), query, body.get("reason"))
        if answer["dry_run"]:
            self.fake.conflicts = open_ones
        return answer

    def _get_members(self, rest: list[str], query: dict[str, str], body: Any) -> Any:
        if rest == ["tokens"]:
            return {"tokens": self.fake.tokens}
        members = [
            {
                "name": name,
                "role": "admin",
                "state": "joined",
                "liveness": "online",
                "actor": ACTOR,
                "public_key": "k",
                "endpoints": ["tcp://10.0.0.1:7946"],
                "age_seconds": 0.2,
            }
            for name in self.fake.members
        ]
        return {"members": members}

    def _post_members(self, rest: list[str], query: dict[str, str], body: Any) -> Any:
        assert rest == ["tokens"]
        entry = {"id": f"t{len(self.fake.tokens) + 1}", "expires": "2026-07-03T13:46:00Z"}
        self.fake.tokens.append({**entry, "role": body["role"], "uses_left": body["uses"], "state": "open"})
        return {**entry, "token": "pm1.secret"}

    def _delete_members(self, rest: list[str], query: dict[str, str], body: Any) -> Any:
        if rest[0] == "tokens":
            self.fake.tokens = [token for token in self.fake.tokens if token["id"] != rest[1]]
            return {}
        if rest[0] not in self.fake.members:
            raise Refused(404, "unknown-member", f"no member {rest[0]}")
        if "dry_run" not in query:
            self.fake.members.remove(rest[0])
        return {"retired": rest[0], **({"tokens": []} if "evict" in query else {})}

    def _get_nodes(self, rest: list[str], query: dict[str, str], body: Any) -> Any:
        if not rest:
            return {"nodes": self.fake.status["nodes"]}
        paths = [{"id": "fc:a>b", "dev": "sdb", "class": "active", "chk": "ready", "dm": "active"}]
        entry = {
            "wwid": LUN_A,
            "alias": "vmpool-a",
            "state": "healthy",
            "path_groups": [{"group": 1, "paths": paths}],
        }
        return {"node": rest[0], "age_seconds": 0.1, "maps": [entry]}

    def _get_storages(self, rest: list[str], query: dict[str, str], body: Any) -> Any:
        if rest[1:] == ["volumes"]:
            return self._volumes(rest[0], query.get("node", "n1"))
        group = {"name": "vm", "size_bytes": 2**40, "free_bytes": 2**39, "active": True, "missing_pvs": 0, "on": [LUN_A]}
        here = {"state": "healthy", "reasons": [], "age_seconds": 0.0, "vg": group | {"volumes": 7, "active_volumes": 3}}
        lvm = {"id": "san-lvm", "type": "lvm", "enabled": True, "nodes": ["n1"], "base": f"san:{LUN_A}", "state": "degraded"}
        there = {"state": "degraded", "reasons": ["pv-on-path"], "age_seconds": 0.4, "vg": {"active_names": ["a", "c"]}}
        lvm["status"] = {"n1": here, "n2": there}
        error = {"code": "portal-unreachable", "message": "the portal does not answer", "hint": "look at the network"}
        lost = {"there": 1, "expected": 2, "missing": ["10.0.2.10:3260"], "errors": [error]}
        iscsi = {"state": "degraded", "reasons": ["session-missing"], "age_seconds": 0.0, "sessions": lost}
        tgt = {"id": "tgt", "type": "iscsi", "enabled": True, "nodes": None, "base": None, "state": "degraded", "status": {"n1": iscsi}}
        luns = [{"wwid": LUN_B, "state": "healthy"}, {"wwid": LUN_A, "state": "degraded"}]
        problem = {"code": "base-not-on-node", "key": "storage/san-lvm", "message": "n2 is not in san", "severity": "warning"}
        others = [{**tgt, "luns": [], "problems": [], "findings": [{**error, "severity": "error", "nodes": ["n1"]}]}]
        return {"digest": self.fake.digest, "node": "n1", "storages": [{**lvm, "luns": luns, "problems": [problem]}, *others]}

    @staticmethod
    def _volumes(storage: str, node: str) -> Any:
        nodes = {"n1": {"state": "healthy", "used_by": ["pv:vm"]}, "n2": {"state": "healthy", "used_by": ["mount:/srv"]}}
        volume = {"volid": f"{storage}:{LUN_A}", "wwid": LUN_A, "alias": "vmpool-a", "path": f"/dev/disk/by-id/dm-uuid-mpath-{LUN_A}"}
        volume |= {"size_bytes": 2**40, "format": "raw", **nodes[node], "nodes": nodes}
        return {"storage": storage, "node": node, "volumes": [volume]}

    def _post_storages(self, rest: list[str], query: dict[str, str], body: Any) -> Any:
        storage, verb = rest
        path = f"/dev/disk/by-id/dm-uuid-mpath-{LUN_A}"
        common = {"storage": storage, "node": "n1"}
        if verb == "create-vg":
            return {**common, "vg": "vm", "wwid": LUN_A, "path": path, "dry_run": query.get("dry_run") == "true", "asked": body}
        if verb == "deactivate" or storage == "san-lvm":
            named = {name.removeprefix("vm/") for name in body["volumes"]}
            active = [name for name in ("a", "c") if not named or name in named]
            elsewhere = [{"node": "n2", "volumes": active, "heard": True}] if active else []
            return {**common, "vg": "vm", "volumes": body["volumes"], "active": verb == "activate", "elsewhere": elsewhere, "asked": body}
        if "gone" in body["volumes"]:
            raise Refused(422, "no-such-volume", "the storage san has no volume 'gone'")
        return {**common, "volumes": [{"volid": f"{storage}:{LUN_A}", "wwid": LUN_A, "path": path}]}

    def _get_render(self, rest: list[str], query: dict[str, str], body: Any) -> Any:
        skipped = [{"code": "old", "key": "defaults", "option": "max-retries", "message": "needs 0.9.7", "severity": "warning"}]
        return {"files": {"90-pathmesh.conf": "defaults {\n}\n"}, "diff": "-old\n+new\n", "skipped": skipped}

    def _get_apply(self, rest: list[str], query: dict[str, str], body: Any) -> Any:
        return {"apply": self.fake.status["nodes"][0]["apply"]}

    def _post_apply(self, rest: list[str], query: dict[str, str], body: Any) -> Any:
        return {"apply": self.fake.status["nodes"][1]["apply"]}

    def _get_dump(self, rest: list[str], query: dict[str, str], body: Any) -> Any:
        return {"status": self.fake.status, "members": [], "matrix": []}


class FakeAgentServer(socketserver.ThreadingMixIn, socketserver.UnixStreamServer):
    daemon_threads = False  # server_close waits for them, so that no connection is left behind
