"""Random pairs of Avro schemas, judged by Ringlog and by Avro's Java library."""

import json
import os
import sys
from pathlib import Path
from random import Random

from answers import Json, ask, ask_ringlog, report

PRIMITIVES = ["null", "boolean", "int", "long", "float", "double", "string", "bytes"]
SYMBOLS = ["A", "B", "C"]


class Generator:
    """Two generators with one seed make the same schema, but for the choices that `noise` changes."""

    def __init__(self, seed: int, noise: Random) -> None:
        self.seed, self.noise = seed, noise
        self.defined: list[str] = []

    def random(self, path: str) -> Random:
        return Random(f"{self.seed} {path} {self.noise.random() if self.noise.random() < 0.03 else ''}")

    def schema(self, path: str, space: str, depth: int, in_union: bool = False) -> Json:
        random = self.random(path)
        kinds = ["primitive", "primitive", "decimal", "enum", "fixed", "name"]
        if depth > 0:
            kinds += ["array", "map"] + ["record"] * 4 * depth + ([] if in_union else ["union"] * 4)
        kind = random.choice(kinds)
        if kind == "union":
            branches = [self.schema(f"{path}|{n}", space, depth - 1, True) for n in range(random.randint(1, 3))]
            return branches[self.random(path + "#").randint(0, 1) :] or branches
        if kind in ("array", "map"):
            inner = self.schema(path + "[]", space, depth - 1)
            return {"items" if kind == "array" else "values": inner, "type": kind}
        if kind == "decimal":
            return {"scale": random.randint(0, 9), "type": "bytes", "logicalType": "decimal", "precision": 9}
        if kind == "name" and self.defined:
            return random.choice(self.defined)
        if kind in ("record", "enum", "fixed"):
            return self.named(kind, path, space, depth)
        primitive = self.random(path + "#").choice(PRIMITIVES)
        return random.choice([primitive, {"type": primitive}, {"z": [1, "é"], "type": primitive, "a": None}])

    def named(self, kind: str, path: str, outer: str, depth: int) -> Json:
        own = self.random(path + "space").choice([None, None, "a", "a.b"])
        space, name = own or outer, f"N{self.random(path + 'name').randint(0, 60)}"
        full = f"{space}.{name}" if space else name
        schema: Json = {"name": name, "type": kind} | ({"namespace": own} if own else {})
        random = self.random(path + "body")
        if random.random() < 0.3:
            old = f"N{Random(f'{self.seed} {path}name ').randint(0, 60)}"
            schema |= {"aliases": [old, "a.Old"], "doc": "a doc", "custom": {"b": 1, "a": 2}}
        if kind == "fixed":
            schema["size"] = random.randint(1, 2)
        elif kind == "enum":
            schema["symbols"] = random.sample(SYMBOLS, random.randint(1, 3))
            schema |= {"default": schema["symbols"][0]} if random.random() < 0.3 else {}
        else:
            names = random.sample("fghi", random.randint(0, 4))
            schema["fields"] = [self.field(name, f"{path}.{name}", space, depth) for name in names]
            if random.random() < 0.2:
                schema["fields"].append({"name": "next", "type": ["null", name]})
        self.defined.append(full)
        return schema

    def field(self, name: str, path: str, space: str, depth: int) -> Json:
        random = self.random(path + "field")
        field: Json = {"type": self.schema(path, space, depth - 1), "name": name}
        field |= random.choice([{}, {}, {"name": name + "2"}, {"aliases": [name], "name": name + "3"}])
        return field | random.choice([{}, {"default": None}, {"pii": True, "order": "descending", "default": None}])


def difference(ours: Json, theirs: Json, has_records: bool) -> str | None:
    # The specification demands one definition of a name, before its use. The library takes more since 1.12.
    if any(reason in ours.get("error", "") for reason in ("defined twice", "not defined before")):
        return None
    if "error" in ours or "error" in theirs:
        return None if "error" in ours and "error" in theirs else f"{ours.get('error')} / {theirs.get('error')}"
    if ours["text"] != theirs["text"]:
        return f"the texts differ:\n{ours['text']}\n{theirs['text']}"
    if bool(ours["reasons"]) != bool(theirs["reasons"]):
        return f"the verdicts differ: {ours['reasons']} / {theirs['reasons']}"
    if has_records and [json.loads(record) for record in ours["records"]] != theirs["values"]:
        return f"the records differ:\n{ours['records']}\n{theirs['values']}"
    return None


def main() -> None:
    noise = Random(0)
    pairs = [
        {side: json.dumps(Generator(seed, noise).schema("", "", 3)) for side in ("writer", "reader")}
        for seed in range(int(sys.argv[1]))
    ]
    source = str(Path(__file__).with_name("avro.java"))
    theirs = ask(["java", "-Dslf4j.internal.verbosity=ERROR", "-cp", os.environ["AVRO_JARS"] + "/*", source], pairs)
    # Confluent's serializers have their own encoding for the schema "bytes".
    records: list[Json] = [[] if '"bytes"' in a.get("text", "")[:30] else a.get("records", []) for a in theirs]
    ours = ask_ringlog("AVRO", [pair | {"records": some} for pair, some in zip(pairs, records, strict=True)])
    differences = [
        f"{found}\nwriter: {pair['writer']}\nreader: {pair['reader']}"
        for pair, our, their, some in zip(pairs, ours, theirs, records, strict=True)
        if (found := difference(our, their, bool(some)))
    ]
    invalid, incompatible = (sum(bool(answer.get(key)) for answer in theirs) for key in ("error", "reasons"))
    counts = f"{invalid} invalid, {incompatible} incompatible, {sum(map(len, records))} records"
    report(f"avro: {len(pairs)} pairs, {counts}", differences)


main()
