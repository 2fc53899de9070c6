"""Writes Rust code that compiles only while the library and the client keep the public API of a release.

Usage: library_api.py COMMIT DIRECTORY, where build-commit.sh has built COMMIT in DIRECTORY.

The input is rustdoc's JSON. That format is unstable, so only `make released` and `make released-api` run this
script. The tests just compile its output.

The API has no hidden or deprecated items, no items that only `roundelay::core` exports, and no `Engine`.
The output checks that the items in the release's `breaks.toml` are gone.
"""

import json
import os
import re
import subprocess
import sys
import tomllib
from collections.abc import Iterator
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any

Json = dict[str, Any]
#: The path at which an item is defined. It may lead through private modules.
Definition = tuple[str, ...]

#: The version of rustdoc's JSON that this script understands.
FORMAT = 61
#: The libraries whose types the tests can name.
LIBRARIES = {"std", "bytes", "futures_core", "tokio"}
#: Items of those libraries whose public path is not `library::first_module::Name`.
PATHS = {"bytes::bytes::Bytes": "bytes::Bytes", "tokio::sync::Sender": "tokio::sync::mpsc::Sender"}
PRELUDE = {
    *("AsRef", "Box", "Clone", "Copy", "Default", "Eq", "Fn", "FnMut", "FnOnce", "From", "Future", "Into"),
    *("IntoIterator", "Iterator", "Option", "Ord", "PartialEq", "PartialOrd", "Send", "Sized", "String"),
    *("Sync", "TryFrom", "TryInto", "Unpin", "Vec"),
}
#: Traits that are unstable, or that follow from private details and are not promised.
IGNORED_TRAITS = {
    "Drop",
    "Freeze",
    "RefUnwindSafe",
    "StructuralPartialEq",
    "TrivialClone",
    "UnsafeUnpin",
    "UnwindSafe",
}
#: Public items that take the inputs of `roundelay::core`, and so change with it.
UNPROMISED = {"roundelay::Engine", "roundelay::FrameError"}
ROOT = Path(__file__).parents[1]

HEADER = """\
//! The public API of release {commit}. `make released-api` writes this file: do not edit it.

#![allow(warnings, clippy::all, clippy::pedantic, reason = "generated code")]

{imports}fn is_send<T: Send>(future: T) -> T {{ future }}
const fn any<T>() -> T {{ loop {{}} }}
"""

# A trait supplies each name for its type. That name applies only if the type has no item of its own.
BREAKS = """
struct Gone;
fn is_gone<T>(_: T) -> bool {{ std::any::type_name::<T>() == std::any::type_name::<Gone>() }}

#[test]
fn listed_breaks_are_breaks() {{
{checks}}}
"""
BREAK = """\
    {{
        trait Fallback {{ const {name}: Gone = Gone; }}
        impl Fallback for {owner} {{}}
        assert!(is_gone({owner}::{name}), "{owner}::{name} exists; remove it from breaks.toml");
    }}
"""


@dataclass(frozen=True)
class Package:
    """A package with a released API."""

    directory: str
    #: The crate that programs use.
    crate: str
    #: The crates that define some of its exports.
    sources: tuple[str, ...] = ()
    imports: str = ""


PACKAGES = [
    Package("crates/runtime", "roundelay", sources=("roundelay_core",)),
    Package("crates/client", "roundelay_client", imports="use futures_util as futures_core;\n\n"),
]


@dataclass
class Crate:
    """The documentation of one crate."""

    json: Json

    def item(self, number: int) -> Json:
        return dict(self.json["index"][str(number)])

    def released(self, numbers: list[int]) -> list[int]:
        """Returns those of the items that belong to the API."""
        return [each for each in numbers if self.is_released(self.item(each))]

    def is_released(self, item: Json) -> bool:
        is_hidden = {"other": "#[doc(hidden)]"} in item["attrs"]
        return not is_hidden and item["deprecation"] is None

    def definition(self, number: int) -> Definition:
        return tuple(self.json["paths"][str(number)]["path"])

    def exports(self, module: Json, prefix: str) -> Iterator[tuple[Definition, str]]:
        """Yields each item in a module and its submodules, with its public path."""
        for number in self.released(module["inner"]["module"]["items"]):
            item = self.item(number)
            use = item["inner"].get("use")
            name, target = (use["name"], use["id"]) if use else (item["name"], number)
            local = self.json["index"].get(str(target))
            if use and use["is_glob"]:
                yield from self.exports(self.item(target), prefix)
            elif local and "module" in local["inner"]:
                yield from self.exports(local, f"{prefix}::{name}")
            elif "extern_crate" not in item["inner"] and len(self.definition(target)) > 1:
                yield self.definition(target), f"{prefix}::{name}"


@dataclass(frozen=True)
class Scope:
    """Prints the types of one crate. A type that the tests cannot name becomes `_`."""

    crate: Crate
    paths: dict[Definition, str]
    #: The items that are gone on purpose, as `Type::name`, or `Type.field`.
    breaks: frozenset[str]
    #: Replacements for type parameters and lifetimes. `'_` stands for all elided lifetimes.
    names: dict[str, str] = field(default_factory=dict)

    def given(self, names: dict[str, str]) -> "Scope":
        return replace(self, names=self.names | names)

    def concrete(self, generics: Json) -> "Scope":
        """Replaces each parameter by an example, because only a concrete type can be checked."""
        names = {}
        for parameter in generics["params"]:
            names[parameter["name"]] = "'static" if "lifetime" in parameter["kind"] else "u8"
        return self.given(names)

    def name(self, name: str) -> str:
        return self.names.get(name, name)

    def type(self, node: Json) -> str:
        ((kind, inner),) = node.items()
        match kind:
            case "primitive" if inner == "never":
                return "!"
            case "primitive" | "generic":
                return self.name(inner)
            case "resolved_path":
                return self.path(inner)
            case "tuple":
                return f"({', '.join(map(self.type, inner))}{',' if len(inner) == 1 else ''})"
            case "slice":
                return f"[{self.type(inner)}]"
            case "array":
                return f"[{self.type(inner['type'])}; {inner['len']}]"
            case "borrowed_ref":
                lifetime = self.name(inner["lifetime"] or "'_")
                prefix = "&" if lifetime == "'_" else f"&{lifetime} "
                return prefix + ("mut " if inner["is_mutable"] else "") + self.type(inner["type"])
            case "impl_trait":
                return f"impl {self.bounds(inner)}"
            case "dyn_trait":
                return f"(dyn {' + '.join(self.path(each['trait']) for each in inner['traits'])})"
            case "qualified_path":
                owner = self.type(inner["self_type"])
                trait = inner["trait"] and inner["trait"]["path"] and self.path(inner["trait"])
                return f"<{owner} as {trait}>::{inner['name']}" if trait else f"{owner}::{inner['name']}"
        raise SystemExit(f"the API has a new kind of type, {kind}; add it to {__file__}")

    def path(self, node: Json, *constraints: str) -> str:
        definition = self.crate.definition(node["id"])
        path = self.paths.get(definition) or foreign_path(definition)
        arguments = node["args"] or {"angle_bracketed": {"args": [], "constraints": []}}
        if path == "_":
            return path
        if call := arguments.get("parenthesized"):
            return f"{path}({', '.join(map(self.type, call['inputs']))}){self.result(call['output'])}"

        listed = arguments["angle_bracketed"]
        parts = [
            self.type(it["type"]) if "type" in it else self.name(it["lifetime"]) for it in listed["args"]
        ]
        for each in listed["constraints"]:
            if equal := each["binding"].get("equality"):
                parts.append(f"{each['name']} = {self.type(equal['type'])}")
            else:
                parts.append(f"{each['name']}: {self.bounds(each['binding']['constraint'])}")
        return path + angled([*parts, *constraints])

    def result(self, node: Json | None) -> str:
        return f" -> {self.type(node)}" if node else ""

    def bounds(self, nodes: list[Json]) -> str:
        parts = []
        for node in nodes:
            if trait := node.get("trait_bound"):
                parts.append(("?" if trait["modifier"] == "maybe" else "") + self.path(trait["trait"]))
            elif "use" in node:
                parts.append(f"use<{', '.join(name for each in node['use'] for name in each.values())}>")
            else:
                parts.append(self.name(node["outlives"]))
        return " + ".join(parts)

    def generics(self, *nodes: Json) -> tuple[list[str], list[str]]:
        """Returns the names of the parameters, lifetimes first, and their conditions."""
        names, conditions = [], []
        for parameter in (each for node in nodes for each in node["params"]):
            kind = parameter["kind"].get("type", {})
            if not kind.get("is_synthetic"):
                names.append(parameter["name"])
                conditions += [f"{names[-1]}: {self.bounds(kind['bounds'])}"] if kind.get("bounds") else []
        for each in (each["bound_predicate"] for node in nodes for each in node["where_predicates"]):
            conditions.append(f"{self.type(each['type'])}: {self.bounds(each['bounds'])}")
        return sorted(names, key=lambda name: not name.startswith("'")), conditions


def foreign_path(definition: Definition) -> str:
    library = "std" if definition[0] in ("core", "alloc") else definition[0]
    if library not in LIBRARIES:
        return "_"
    path = f"{library}::{definition[1]}::{definition[-1]}"
    if library == "std" and (definition[-1] in PRELUDE or path == "std::result::Result"):
        return definition[-1]
    return PATHS.get(path, path)


def angled(parts: list[str]) -> str:
    return f"<{', '.join(parts)}>" if parts else ""


def where(conditions: list[str]) -> str:
    return f" where {', '.join(conditions)}" if conditions else ""


def is_nameable(code: str) -> bool:
    return not re.search(r"(?<!')\b_\b", code)


def identifier(path: str) -> str:
    return path.replace("::", "__")


def check_function(scope: Scope, path: str, function: Json, *outer: Json) -> str:
    """Returns a function of the same signature that calls the original."""
    names, conditions = scope.generics(*outer, function["generics"])
    inputs, header = function["sig"]["inputs"], function["header"]
    types = [scope.type(node) for _, node in inputs]
    result = scope.result(function["sig"]["output"])

    # Outside of a method, the result does not borrow from the first argument by default.
    if inputs and inputs[0][0] == "self" and re.search(r"&[^']|'_", result) and types[0].startswith("&"):
        names, types[0] = ["'this", *names], f"&'this {types[0][1:]}"
        result = scope.given({"'_": "'this"}).result(function["sig"]["output"])

    # Only the body of a function can infer a type that the tests cannot name.
    values = [f"a{index}" if is_nameable(each) else f"any::<{each}>()" for index, each in enumerate(types)]
    call = f"{path}({', '.join(values)})"
    if header["is_async"]:
        conditions += [f"{name}: Send" for name in names if not name.startswith("'")]
        types = [f"{each} + Send" if each.startswith("impl ") else each for each in types]
        call = f"is_send({call}).await"
    if not is_nameable(result):
        call, result = f"let _: {result.removeprefix(' -> ')} = {call};", ""

    prefix = "async " if header["is_async"] else "const " if header["is_const"] else ""
    arguments = ", ".join(f"a{index}: {each}" for index, each in enumerate(types) if is_nameable(each))
    signature = f"{prefix}fn {identifier(path)}{angled(names)}({arguments}){result}{where(conditions)}"
    return f"{signature} {{ {call} }}"


def is_exhaustive(item: Json) -> bool:
    return "non_exhaustive" not in item["attrs"]


def check_fields(scope: Scope, path: str, item: Json, kind: Json | str) -> Iterator[str]:
    """Builds a struct or a variant from its fields. If programs cannot, it assigns to each field."""
    if isinstance(kind, str):
        yield (
            f"let _: It = {path};"
            if is_exhaustive(item)
            else f"let _ = |it: It| matches!(it, {path} {{ .. }});"
        )
        return

    named = kind.get("plain") or kind.get("struct")
    numbers = named["fields"] if named else kind["tuple"]
    items = [scope.crate.item(number) for number in numbers if number is not None]
    fields = {each["name"]: scope.type(each["inner"]["struct_field"]) for each in items}
    is_complete = not named["has_stripped_fields"] if named else None not in numbers

    if is_complete and is_exhaustive(item):
        fields = {name if named else f"a{name}": each for name, each in fields.items()}
        arguments = ", ".join(f"{name}: {each}" for name, each in fields.items())
        values = f" {{ {', '.join(fields)} }}" if named else f"({', '.join(fields)})"
        yield f"let _ = |{arguments}| -> It {{ {path}{values} }};"
        return
    for name in (it["name"] for it in items if scope.crate.is_released(it)):
        if f"{path}.{name}" in scope.breaks:
            continue
        each = fields[name]
        yield f"let _ = |it: &mut It, new: {each}| if let {path} {{ {name}: old, .. }} = it {{ *old = new }};"


def check_variants(scope: Scope, path: str, item: Json) -> Iterator[str]:
    released = [scope.crate.item(number) for number in item["inner"]["enum"]["variants"]]
    variants = [each for each in released if f"{path}::{each['name']}" not in scope.breaks]
    for each in filter(scope.crate.is_released, variants):
        yield from check_fields(scope, f"It::{each['name']}", each, each["inner"]["variant"]["kind"])
    if is_exhaustive(item):
        patterns = " | ".join(f"It::{each['name']} {{ .. }}" for each in variants)
        yield f"let _ = |it: It| match it {{ {patterns} => {{}} }};"


def implemented_traits(scope: Scope, blocks: list[Json]) -> list[str]:
    """Returns a condition for each type that implements traits in these blocks."""
    traits: dict[str, set[str]] = {}
    for block in blocks:
        if not block["trait"] or block["blanket_impl"] or block["is_negative"]:
            continue
        if scope.crate.definition(block["trait"]["id"])[-1] in IGNORED_TRAITS:
            continue

        example = scope.concrete(block["generics"]).given({"'_": "'static"})
        owner = example.type(block["for"])
        example = example.given({"Self": owner})
        items = [scope.crate.item(number) for number in block["items"]]
        types = [
            (each["name"], each["inner"]["assoc_type"]) for each in items if "assoc_type" in each["inner"]
        ]
        trait = example.path(block["trait"], *(f"{name} = {example.type(it['type'])}" for name, it in types))
        if is_nameable(f"{owner}: {trait}"):
            traits.setdefault(owner, set()).add(trait)
    return [f"{owner}: {' + '.join(sorted(each))}" for owner, each in sorted(traits.items())]


def example_of(scope: Scope, path: str, generics: Json) -> str:
    return path + angled([scope.concrete(generics).name(each["name"]) for each in generics["params"]])


def check_type(scope: Scope, path: str, aliases: list[str], item: Json) -> Iterator[str]:
    """Checks a struct or an enum: its traits, other names, fields, variants and methods."""
    ((kind, inner),) = item["inner"].items()
    blocks = [scope.crate.item(number)["inner"]["impl"] for number in inner["impls"]]
    own = example_of(scope, path, inner["generics"])
    example = scope.concrete(inner["generics"]).given({"Self": own})

    lines = [f"type It = {own};"]
    lines += [
        f"let _ = |it: It| -> {example_of(scope, each, inner['generics'])} {{ it }};" for each in aliases
    ]
    lines += (
        check_variants(example, path, item)
        if kind == "enum"
        else check_fields(example, path, item, inner["kind"])
    )
    yield f"fn {identifier(path)}(){where(implemented_traits(scope, blocks))} {{"
    yield from (f"    {line}" for line in lines)
    yield "}"

    for block in (block for block in blocks if not block["trait"]):
        inside = scope.given({"Self": scope.type(block["for"])})
        for each in map(scope.crate.item, scope.crate.released(block["items"])):
            if f"{path}::{each['name']}" in scope.breaks:
                continue
            if function := each["inner"].get("function"):
                check = check_function(inside, f"{path}::{each['name']}", function, block["generics"])
                # Serde generates methods whose bounds the tests cannot name.
                yield from [] if "__S: _" in check or "__D: _" in check else [check]
            else:
                constant = each["inner"]["assoc_const"]
                yield f"const _: {inside.type(constant['type'])} = {path}::{each['name']};"


def check_trait(scope: Scope, path: str, trait: Json) -> Iterator[str]:
    """Implements a trait for all associated types that it allows."""
    items = [scope.crate.item(number) for number in trait["items"]]
    types = {each["name"]: each["inner"]["assoc_type"] for each in items if "assoc_type" in each["inner"]}
    bounded = [f"{name}: {scope.bounds(each['bounds'])}" for name, each in types.items()]

    yield f"struct {identifier(path)}<T>(T);"
    yield f"impl{angled(bounded)} {path} for {identifier(path)}<({', '.join(types)})> {{"
    yield from (f"    type {name} = {name};" for name in types)
    for each in (each for each in items if "function" in each["inner"]):
        signature = each["inner"]["function"]["sig"]
        arguments = ", ".join(f"{name}: {scope.type(node)}" for name, node in signature["inputs"])
        yield f"    fn {each['name']}({arguments}){scope.result(signature['output'])} {{ loop {{}} }}"
    yield "}"


def check_item(scope: Scope, path: str, aliases: list[str], item: Json) -> Iterator[str]:
    ((kind, inner),) = item["inner"].items()
    if kind in ("struct", "enum"):
        yield from check_type(scope, path, aliases, item)
        return

    yield from (f"use {alias} as _;" for alias in aliases)
    match kind:
        case "function":
            yield check_function(scope, path, inner)
        case "constant":
            yield f"const _: {scope.type(inner['type'])} = {path};"
        case "trait":
            yield from check_trait(scope, path, inner)
        case "type_alias":
            alias = example_of(scope, path, inner["generics"])
            target = scope.concrete(inner["generics"]).type(inner["type"])
            yield f"fn {identifier(path)}(it: {alias}) {{ let _: {target} = it; }}"
        case _:
            raise SystemExit(f"{path} is a new kind of item, {kind}; add it to {__file__}")


def document(home: Path) -> None:
    """Runs rustdoc as `make doc` does."""
    # Only rustdoc may see RUSTC_BOOTSTRAP: build scripts react to it, and all libraries would be rebuilt.
    rustdoc = home / "rustdoc"
    flags = "-Z unstable-options --output-format json --document-hidden-items"
    rustdoc.write_text(f'#!/bin/sh\nRUSTC_BOOTSTRAP=1 exec rustdoc {flags} "$@"\n')
    rustdoc.chmod(0o755)
    command = [str(home / "cargo"), "doc", "--workspace", "--no-deps", "--locked"]
    subprocess.run(command, env=os.environ | {"RUSTDOC": str(rustdoc)}, check=True)


def read(home: Path, crate: str) -> Json:
    content: Json = json.loads((home / f"target/doc/{crate}.json").read_text())
    if (found := content["format_version"]) != FORMAT:
        print(f"rustdoc writes format {found}, not {FORMAT}; review the output closely", file=sys.stderr)
    return content


def read_breaks(commit: str, crate: str) -> frozenset[str]:
    path = ROOT / "crates/cli/tests/released" / commit / "breaks.toml"
    breaks = tomllib.loads(path.read_text()) if path.exists() else {}
    items = (item for each in breaks.values() for item in each.get("api.rs", []))
    return frozenset(item for item in items if item.startswith(f"{crate}::"))


def check_breaks(breaks: frozenset[str]) -> str:
    """Checks that the listed items are gone. No trait can supply a field, so those have no check."""
    items = (item.rpartition("::") for item in sorted(breaks) if "." not in item)
    checks = "".join(BREAK.format(owner=owner, name=name) for owner, _, name in items)
    return BREAKS.format(checks=checks) if checks else ""


def check_package(home: Path, package: Package, breaks: frozenset[str]) -> Iterator[str]:
    crates = [Crate(read(home, name)) for name in (package.crate, *package.sources)]
    exports: dict[Definition, set[str]] = {}
    for definition, path in crates[0].exports(crates[0].item(crates[0].json["root"]), package.crate):
        if path not in UNPROMISED:
            exports.setdefault(definition, set()).add(path)

    # The main path of an item is the one that is most like its definition.
    def distance(definition: Definition, path: str) -> tuple[int, int, str]:
        new_names = set(path.split("::")[1:]) - set(definition)
        return len(new_names), -path.count("::"), path

    paths = {key: min(each, key=lambda path: distance(key, path)) for key, each in exports.items()}
    items = {
        crate.definition(item["id"]): (crate, item)
        for crate in crates
        for number, item in crate.json["index"].items()
        if number in crate.json["paths"] and "module" not in item["inner"]
    }

    for definition, path in sorted(paths.items(), key=lambda entry: entry[1]):
        crate, item = items[definition]
        # A visible `pub use` can lead to a hidden item.
        if not crate.is_released(item):
            continue

        aliases = sorted(exports[definition] - {path})
        yield ""
        yield from check_item(Scope(crate, paths, breaks), path, aliases, item)


def main(commit: str, directory: str) -> None:
    home = Path(directory).resolve()
    document(home)

    for package in PACKAGES:
        header = HEADER.format(commit=commit, imports=package.imports)
        breaks = read_breaks(commit, package.crate)
        code = "".join(f"{line}\n" for line in check_package(home, package, breaks))
        (ROOT / package.directory / "tests/released/api.rs").write_text(header + code + check_breaks(breaks))


if __name__ == "__main__":
    main(*sys.argv[1:])
