"""Random pairs of JSON Schemas. A reader that Ringlog calls compatible must accept each value of its writer."""

import json
import sys
from random import Random

from jsonschema.validators import validator_for

from answers import Json, ask_ringlog, report

DRAFTS = [
    "http://json-schema.org/draft-04/schema#",
    "http://json-schema.org/draft-07/schema#",
    "https://json-schema.org/draft/2019-09/schema",
    "https://json-schema.org/draft/2020-12/schema",
]
NAMES = ["a", "b", "ab"]
TYPES = ["null", "boolean", "integer", "number", "string", "array", "object"]
COUNTS = [limit + what for limit in ("min", "max") for what in ("Length", "Items", "Properties", "Contains")]


def value(random: Random, depth: int) -> Json:
    kind = random.randrange(4) if depth else 0
    if kind == 0:
        return random.choice([None, True, False, 0, 1, 2, 3, 4, 0.5, 1.5, "", "a", "b", "ab", "bab"])
    if kind == 1:
        return [value(random, random.randrange(depth)) for _ in range(random.randrange(4))]
    return {random.choice([*NAMES, "c"]): value(random, random.randrange(depth)) for _ in range(random.randrange(4))}


class Generator:
    """Two generators with one seed make the same schema, but for the choices that `noise` changes."""

    def __init__(self, seed: int, noise: Random) -> None:
        self.seed, self.noise = seed, noise
        self.draft = seed % len(DRAFTS)

    def random(self, path: str) -> Random:
        return Random(f"{self.seed} {path} {self.noise.random() if self.noise.random() < 0.04 else ''}")

    def document(self) -> Json:
        definitions = {"shared": self.schema("shared", 1)}
        return {"$schema": DRAFTS[self.draft], "definitions": definitions} | self.schema("", 2)

    def schema(self, path: str, depth: int) -> Json:
        count = self.random(path).randint(0, 3)
        schema: Json = {}
        for number in range(count):
            schema |= self.keyword(f"{path}/{number}", depth)
        return schema

    def keyword(self, path: str, depth: int) -> Json:
        random = self.random(path + "value")
        limit, side = random.randint(1, 3), random.choice(["inimum", "aximum"])
        simple: list[Json] = [
            {"type": random.choice(TYPES)},
            {"type": random.sample(TYPES, 3)},
            {"enum": random.sample([None, True, 2, 1.5, "a", "ab", [], {"a": 2}], limit)},
            {"const": value(random, 1)},
            {random.choice(["minimum", "maximum", "multipleOf"]): limit},
            {"m" + side: limit, "exclusiveM" + side: True} if self.draft == 0 else {"exclusiveM" + side: limit},
            {random.choice(COUNTS): limit - 1},
            {"pattern": random.choice(["^a", "b$"])},
            {"required": random.sample(NAMES, 1)},
            {random.choice(["dependencies", "dependentRequired"]): {"a": random.sample(NAMES, 1)}},
            {random.choice(["additionalProperties", "additionalItems", "uniqueItems"]): limit == 1},
        ]
        kind = self.random(path).randrange(len(simple) + (12 if depth else 0)) - len(simple)
        if kind < 0:
            return simple[kind]
        inner = [self.schema(f"{path}.{n}", depth - 1) for n in range(limit)]
        nested: list[Json] = [
            {"properties": dict(zip(NAMES, inner, strict=False))},
            {"properties": {"a": inner[0], "b": {"$ref": "#"}}, "additionalProperties": False},
            {"patternProperties": dict(zip(["^a", "b$", "^(?!a)"], inner, strict=False))},
            {random.choice(["additionalProperties", "unevaluatedProperties", "propertyNames"]): inner[0]},
            {random.choice(["items", "additionalItems", "unevaluatedItems", "contains"]): inner[0]},
            {"prefixItems" if self.draft == 3 else "items": inner},
            {random.choice(["dependencies", "dependentSchemas"]): {"a": inner[0]}},
            {random.choice(["not", "if"]): inner[0], "then": inner[-1]},
            {"allOf": inner},
            {"anyOf": inner},
            {"oneOf": inner},
            {} if path.startswith("shared") else {"$ref": "#/definitions/shared"},
        ]
        return nested[kind]


def main() -> None:
    noise = Random(0)
    values = [value(noise, noise.randrange(4)) for _ in range(300)]
    pairs = [[Generator(seed, noise).document() for _ in range(2)] for seed in range(int(sys.argv[1]))]
    pairs = [pair for pair in pairs if pair[0] != pair[1]]
    answers = ask_ringlog("JSON", [{"writer": json.dumps(w), "reader": json.dumps(r)} for w, r in pairs])
    differences, compatible, unproven = [], 0, 0
    for (writer, reader), answer in zip(pairs, answers, strict=True):
        allows, accepts = (validator_for(schema)(schema) for schema in (writer, reader))
        refused = next(([value] for value in values if allows.is_valid(value) and not accepts.is_valid(value)), None)
        if "error" in answer or (refused and not answer["reasons"]):
            problem = answer.get("error", f"the reader refuses {json.dumps(refused)}")
            differences.append(f"{problem}\nwriter: {json.dumps(writer)}\nreader: {json.dumps(reader)}")
        compatible += answer.get("reasons") == []
        unproven += bool(answer.get("reasons")) and not refused
    counts = f"{compatible} compatible, {unproven} incompatible although no tried value shows it"
    report(f"json: {len(pairs)} unequal pairs, {counts}", differences)


main()
