"""Random Protobuf schemas and Google's own files, judged by protoc and by Python's protobuf."""

import base64
import json
import struct
import sys
import tempfile
from importlib import import_module
from pathlib import Path
from random import Random
from typing import Any

import grpc_tools
from google.protobuf import descriptor_pool, message_factory
from google.protobuf.descriptor_pb2 import FileDescriptorProto, FileDescriptorSet
from google.type import date_pb2
from grpc_tools import protoc

from answers import Json, ask_ringlog, report

GOOGLE = Path(date_pb2.__file__).parents[2]
INCLUDES = [GOOGLE, Path(grpc_tools.__file__).parent / "_proto"]
KEYS = ["int32", "int64", "uint32", "uint64", "sint32", "sint64", "fixed32", "fixed64", "sfixed32", "sfixed64"]
KEYS += ["bool", "string"]


def compile_text(text: str, folder: Path) -> FileDescriptorProto | None:
    (folder / "default").write_text(text)
    paths = [f"-I{path}" for path in [folder, *INCLUDES]]
    if protoc.main(["protoc", *paths, f"--descriptor_set_out={folder / 'out'}", "default"]) != 0:
        return None
    file = FileDescriptorSet.FromString((folder / "out").read_bytes()).file[0]
    # For protoc, a method with `{}` has empty options, and one with `;` has none.
    for service in file.service:
        for method in service.method:
            if not method.options.ByteSize():
                method.ClearField("options")
    return file


def message(random: Random, name: str, scope: str, known: list[str], is_proto2: bool) -> str:
    """Inner messages take the names of outer ones, so that short names are hidden."""
    full = f"{scope}.{name}"
    known.append(full)
    parts = []
    for index, number in enumerate(random.sample(range(1, 40), random.randint(0, 6))):
        kind = random.choice(random.choice([[*KEYS, "bytes", "float", "double"], known]))
        label = random.choice(["optional", "repeated", "optional" if is_proto2 else ""])
        field = f"f_{number} = {number}{random.choice(['', '', ' [deprecated = true]'])};"
        choice = random.randrange(8)
        if choice == 0 and full.count(".") < 5:
            parts.append(message(random, "pMNOPQ"[index], full, known, is_proto2))
        elif choice == 1:
            parts.append(f"map<{random.choice(KEYS)}, {kind}> {field}")
        elif choice == 2:
            parts.append(f"oneof o{number} {{ {kind} {field} string g{number} = {number + 50}; }}")
        elif choice == 3 and is_proto2:
            parts.append(f"{label} group G{number} = {number} {{ optional {kind} {field} }}")
        elif choice == 4:
            parts.append(f"enum E{number} {{ Z{number} = 0; Y{number} = -1; }} reserved {number};")
            known.append(f"{full}.E{number}")
        else:
            parts.append(f"{label} {kind} {field}")
    return f"message {name} {{ {' '.join(parts)} }}"


def schema(random: Random) -> str:
    package, is_proto2 = random.choice(["", "p", "p.q"]), random.random() < 0.4
    known: list[str] = []
    messages = [message(random, name, f".{package}".rstrip("."), known, is_proto2) for name in "MN"]
    head = f'syntax = "proto{2 if is_proto2 else 3}";' + (f"package {package};" if package else "")
    return head + "\n".join(messages)


def scalar(random: Random, field: Any) -> tuple[Any, Json]:
    """A value for Python's protobuf, and the form in which Ringlog shows it."""
    if field.enum_type:
        choice = random.choice(field.enum_type.values)
        return choice.number, choice.name
    if field.type == field.TYPE_BYTES:
        return b"\xff\0", "/wA="
    value = {
        field.CPPTYPE_INT32: random.randrange(-(2**31), 2**31),
        field.CPPTYPE_INT64: random.randrange(-(2**63), 2**63),
        field.CPPTYPE_UINT32: random.randrange(2**32),
        field.CPPTYPE_UINT64: random.randrange(2**64),
        field.CPPTYPE_FLOAT: random.randrange(-99, 99) / 4,
        field.CPPTYPE_DOUBLE: struct.unpack("d", random.randbytes(7) + b"\x41")[0],
        field.CPPTYPE_BOOL: random.random() < 0.5,
        field.CPPTYPE_STRING: random.choice(["", 'é"\n']),
    }[field.cpp_type]
    return value, value


def fill(random: Random, target: Any, depth: int) -> Json:
    """Sets random fields of a message. Returns the JSON that Ringlog must show."""
    target.SetInParent()
    shown: Json = {}
    for field in target.DESCRIPTOR.fields:
        holder = getattr(target, field.name)
        oneof = field.containing_oneof
        if field.has_presence and (depth == 0 or random.random() < 0.4 or (oneof and target.WhichOneof(oneof.name))):
            continue
        if field.message_type and field.message_type.GetOptions().map_entry:
            shown[field.name] = fill_map(random, holder, field.message_type, depth) if depth else {}
        elif field.is_repeated and field.message_type:
            shown[field.name] = [fill(random, holder.add(), depth - 1) for _ in range(min(depth, 2))]
        elif field.is_repeated:
            items = [scalar(random, field) for _ in range(random.randrange(3))]
            holder.extend(value for value, _ in items)
            shown[field.name] = [form for _, form in items]
        elif field.message_type:
            shown[field.name] = fill(random, holder, depth - 1)
        else:
            value, shown[field.name] = scalar(random, field)
            setattr(target, field.name, value)
    return shown


def fill_map(random: Random, holder: Any, entry: Any, depth: int) -> Json:
    key, _ = scalar(random, entry.fields[0])
    if entry.fields[1].message_type:
        form = fill(random, holder[key], depth - 1)
    else:
        holder[key], form = scalar(random, entry.fields[1])
    return {key if isinstance(key, str) else json.dumps(key): form}


def encoded(data: bytes) -> str:
    return base64.b64encode(data).decode()


def check(text: str, references: Json, records: list[tuple[str, Json]], folder: Path) -> str | None:
    """The text, its descriptor and the stored form must all mean the same to protoc and to Ringlog."""
    theirs = compile_text(text, folder)
    assert theirs, text
    questions = [{"writer": text, "records": [payload for payload, _ in records]}]
    questions.append({"writer": encoded(theirs.SerializeToString())})
    ours, by_descriptor = ask_ringlog("PROTOBUF", [question | {"references": references} for question in questions])
    if "error" in ours or ours["text"] != by_descriptor.get("text"):
        return f"text and descriptor differ:\n{ours}\n{by_descriptor}"
    if compile_text(ours["text"], folder) != theirs or not compile_text(ours["normalized"], folder):
        return f"protoc reads another schema from:\n{ours['text']}"
    if not references and FileDescriptorProto.FromString(base64.b64decode(ours["serialized"])) != theirs:
        return "the descriptors differ"
    if [json.dumps(json.loads(line)) for line in ours["records"]] != [json.dumps(shown) for _, shown in records]:
        return f"the records differ:\n{ours['records']}\n{records}"
    return None


def random_record(random: Random, file: Any) -> tuple[str, Json]:
    record = message_factory.GetMessageClass(file)()
    shown = fill(random, record, 2)
    return encoded(b"\0" + record.SerializeToString()), shown


def check_built_in(random: Random, path: Path, folder: Path) -> str | None:
    """Our declarations of `google/type/` must decode the records of Google's files."""
    module = import_module(f"google.type.{path.stem}_pb2").DESCRIPTOR
    names = [*module.message_types_by_name, *module.enum_types_by_name]
    fields = "".join(f"repeated google.type.{name} f{n} = {n + 1};" for n, name in enumerate(names))
    text = f'syntax = "proto3"; package {path.stem}_user; import "{module.name}"; message M {{ {fields} }}'
    file = compile_text(text, folder)
    assert file, text
    file.name = path.stem
    kind = descriptor_pool.Default().AddSerializedFile(file.SerializeToString()).message_types_by_name["M"]
    return check(text, [], [random_record(random, kind) for _ in range(30)], folder)


def main() -> None:
    random, found = Random(0), {}
    files = {str(path.relative_to(GOOGLE)): path.read_text() for path in sorted(GOOGLE.glob("google/**/*.proto"))}
    # Only known options are compared by their values, and not by the order of their bytes.
    for module in ("api.annotations", "api.client", "api.field_behavior"):
        import_module(f"google.{module}_pb2")
    with tempfile.TemporaryDirectory() as name:
        folder = Path(name)
        for path in sorted(GOOGLE.glob("google/type/*.proto")):
            found[f"built-in {path.name}"] = check_built_in(random, path, folder)
        for name, text in files.items():
            found[name] = check(text, list(files.items()), [], folder)
        for _ in range(int(sys.argv[1])):
            text = schema(random)
            file = compile_text(text, folder)
            assert file, text
            kind = descriptor_pool.DescriptorPool().AddSerializedFile(file.SerializeToString())
            found[text] = check(text, [], [random_record(random, kind.message_types_by_name["M"])], folder)
    differences = [f"{difference}\nschema: {text}" for text, difference in found.items() if difference]
    report(f"protobuf: {len(found)} schemas, {len(files)} of them Google's", differences)


main()
