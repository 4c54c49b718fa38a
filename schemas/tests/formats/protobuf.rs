use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use prost_reflect::prost::Message;
use prost_reflect::prost_types::{DescriptorProto, FileDescriptorProto};
use ringlog_fuzz::{Random, Target};
use ringlog_schemas::{Kind, Schema};

use crate::{assert_refused, assert_verdict, parse, parse_stable, parse_with};

/// Both schemas are in their stored form.
const ORDER: &str = r#"syntax = "proto3";
package shop;

import "google/protobuf/timestamp.proto";
import "confluent/meta.proto";

option java_package = "com.example";

message Order {
  reserved 20 to 29;
  reserved "old";
  uint64 id = 2 [json_name = "ID", (confluent.field_meta) = { doc: "é\n", params: [{ key: "a", value: "1" }, { key: "b", value: "2" }] }];
  optional string note = 1;

  message Item {
    sint32 count = 1;
    double price = 2;
  }
  map<int32, Item> items = 3;
  repeated int32 codes = 4 [packed = false];
  oneof payer {
    string name = 5;
    bytes token = 6;
  }
  State state = 7;
  google.protobuf.Timestamp time = 8;
  Order next = 9;

  message Refund {
    bool is_full = 1;
  }
}

enum State {
  NEW = 0;
  PAID = 1 [deprecated = true];
}

service Shop {
  rpc Watch (Order.Item) returns (stream Order);
}
"#;
const LEGACY: &str = r#"syntax = "proto2";

import "google/protobuf/descriptor.proto";

message Old {
  option (rule) = { limit: -1.5, Part: { n: 1 }, [more]: "x" };
  option (scale) = -1e999;
  extensions 100 to max;
  required string text = 1 [default = "a\"b"];
  optional bytes raw = 2 [default = "\000\377"];
  optional float limit = 3 [default = -inf];
  repeated group Part = 4 {
    optional fixed32 n = 5;
  }
  optional Old.Side side = 6 [default = LEFT];

  enum Side {
    option allow_alias = true;
    reserved -5 to -2;
    RIGHT = 2;
    LEFT = 1;
    PORT = 1;
  }
}

extend google.protobuf.MessageOptions {
  optional Old rule = 5000;
  optional float scale = 5001;
}

extend Old {
  optional string more = 100;
}
"#;
const RECURSIVE_OPTION: &str = r#"import "google/protobuf/descriptor.proto"; message R { optional R r = 1; }
    extend google.protobuf.MessageOptions { optional R r = 5000; }"#;
const AN_ORDER: &[u8] =
    b"\0\x0a\0\x10\xff\xff\xff\xff\xff\xff\xff\xff\xff\x01\x1a\x06\x08\x07\x12\x02\x08\x03\
    \x22\x02\x01\x02\x20\x03\x2a\x01a\x32\x02hi\x38\x01\x42\x02\x08\x05\x42\x02\x10\x06\x78\x01";

fn protobuf(text: &str) -> Schema {
    parse(Kind::Protobuf, text)
}

/// A schema with one message. `required` selects the older syntax.
fn message(body: &str) -> Schema {
    let syntax = if body.contains("required") { "proto2" } else { "proto3" };
    protobuf(&format!("syntax = \"{syntax}\"; message M {{ {body} }} message N {{}} enum E {{ Z = 0; }}"))
}

fn descriptor(schema: &Schema) -> FileDescriptorProto {
    FileDescriptorProto::decode(&BASE64_STANDARD.decode(schema.serialized().unwrap()).unwrap()[..]).unwrap()
}

fn parse_descriptor(file: &FileDescriptorProto) -> Result<Schema, String> {
    parse_with(Kind::Protobuf, &BASE64_STANDARD.encode(file.encode_to_vec()), &[])
}

#[test]
fn a_text_and_its_descriptor_have_one_stored_form() {
    for text in [ORDER, &LEGACY.replace("Old.Side", "Side")] {
        let schema = protobuf(&format!("// a comment {{\n/* another /* */{}", text.replace("\n", "\n\t ")));
        assert_eq!(schema.text(), text);
        assert_eq!(protobuf(&schema.serialized().unwrap()).text(), text);
    }
    assert_eq!(protobuf(LEGACY).text(), LEGACY.replace("Old.Side", "Side"));
    assert_eq!(descriptor(&protobuf(ORDER)).name(), "default");
}

#[test]
fn the_order_of_fields_counts_unless_normalized() {
    let (one, other) = (message("N a = 1; E b = 2;"), message("E b = 2; .N a = 1;"));
    assert_ne!(one.text(), other.text());
    assert_eq!(one.normalized(), other.normalized());
    assert!(one.normalized().contains("  .N a = 1;\n  .E b = 2;\n"));
}

#[test]
fn messages_keep_their_indexes_between_maps() {
    let schema = message("message A {} map<bool, N> y = 2; message B {} map<bool, N> x = 1; message C {}");
    for text in [schema.text(), &schema.normalized()] {
        let nested = descriptor(&protobuf(text)).message_type.remove(0).nested_type;
        assert_eq!([0, 2, 4].map(|index| nested[index].name()), ["A", "B", "C"]);
    }
}

#[test]
fn a_map_in_the_notation_of_older_clients_is_a_map() {
    let entry = "message TagsEntry { option map_entry = true; string key = 1; N value = 2; }";
    assert_eq!(
        message(&format!("repeated TagsEntry tags = 1; {entry}")).text(),
        message("map<string, N> tags = 1;").text()
    );
}

#[test]
fn a_hidden_type_keeps_its_full_name() {
    assert!(
        message("message N {} .N outer = 1; N inner = 2;").text().contains("  .N outer = 1;\n  N inner = 2;")
    );
}

#[test]
fn imports_that_no_client_registers_are_built_in() {
    let google = "calendar_period color date datetime dayofweek decimal expr fraction interval latlng \
        localized_text money month phone_number postal_address quaternion timeofday";
    let imports: String =
        google.split(' ').map(|file| format!("import \"google/type/{file}.proto\";")).collect();
    let schema = protobuf(&format!(
        r#"syntax = "proto3"; {imports} import "confluent/type/decimal.proto"; import "google/protobuf/any.proto";
        message M {{ google.type.Money m = 1; confluent.type.Decimal d = 2; google.protobuf.Any a = 3; }}"#
    ));
    assert_eq!(
        schema.decode(b"\0\x0a\x02\x10\x07").unwrap(),
        r#"{"m":{"currency_code":"","units":7,"nanos":0}}"#
    );
    let without_import = message(r#"int32 a = 1 [(confluent.field_meta).tags = "PII"];"#);
    assert!(without_import.text().contains("import \"confluent/meta.proto\";"));
    let rule = message(r#"int32 a = 1 [(confluent.field_meta) = {rules: [{name: "a", expr: "this>0"}]}];"#);
    assert!(rule.text().contains(r#"rules: { name: "a", expr: "this>0" }"#), "{}", rule.text());
}

#[test]
fn a_client_may_register_the_well_known_files() {
    for file in prost_reflect::DescriptorPool::global().files() {
        let schema = parse_descriptor(file.file_descriptor_proto()).unwrap();
        assert_eq!(protobuf(schema.text()).text(), schema.text(), "{}", file.name());
    }
}

#[test]
fn imported_messages_are_compared_by_their_contents() {
    let [number, text] = ["int32", "string"].map(|kind| {
        let inner = protobuf(&format!("syntax = \"proto3\"; package a; message Inner {{ {kind} n = 1; }}"));
        let outer = r#"syntax = "proto3"; import "a.proto"; message Outer { a.Inner inner = 1; }"#;
        parse_with(Kind::Protobuf, outer, &[("a.proto", &inner.serialized().unwrap())]).unwrap()
    });
    assert_verdict(&number, &text, "at /Outer/inner: field 1 (n) is int32 for the reader, and string for");
}

#[test]
fn public_imports_are_followed_once() {
    let import = |number| format!("import public \"{number}\";");
    let texts: Vec<(String, String)> = (0..60)
        .map(|number| {
            (
                number.to_string(),
                (0..number).map(import).collect::<String>() + &format!("message M{number} {{}}"),
            )
        })
        .collect();
    let references: Vec<(&str, &str)> =
        texts.iter().map(|(name, text)| (name.as_str(), text.as_str())).collect();
    let schema =
        parse_with(Kind::Protobuf, &(import(59) + "message M { optional M0 m = 1; }"), &references).unwrap();
    assert_eq!(schema.text().matches("import").count(), 1);
    assert!(schema.text().contains(&import(59)));
}

#[test]
fn chains_and_circles_of_imports_are_refused() {
    let texts: Vec<(String, String)> =
        (0..900).map(|n| (n.to_string(), format!("import \"{}\";", n + 1))).collect();
    let references: Vec<(&str, &str)> =
        texts.iter().map(|(name, text)| (name.as_str(), text.as_str())).collect();
    assert_refused(parse_with(Kind::Protobuf, "import \"0\";", &references), "more than 64 levels");
    assert_refused(parse_with(Kind::Protobuf, "import \"a\";", &[("a", "import \"a\";")]), "imports itself");
}

#[test]
fn invalid_schemas_are_refused_with_their_reason() {
    let option = |rest: &str| format!("{RECURSIVE_OPTION} message M {{ option (r){rest}; }}");
    for (text, reason) in [
        (" ", "empty"),
        ("/**/ edition = \"2023\";", "editions are not supported"),
        ("message M {\n  int32 = 1; }", "line 2:"),
        ("message M { optional Missing m = 1; }", "'Missing' is not defined"),
        ("import \"Cargo.toml\";", "neither a reference nor built in"),
        ("message M { option map_entry = true; }", "not the key and value"),
        ("message M { reserved 1 to 5, 5; }", "overlap"),
        ("package google.protobuf; message FileOptions {}", "built in"),
        ("option a = \"b;", "a string has no end"),
        (&"message M {".repeat(50_000), "more than 64 levels"),
        (&"message M { > ".repeat(50_000), "unexpected >"),
        (&option(&format!(" = {{ {} }}", "r <".repeat(50_000))), "more than 64 levels"),
        (&option(&format!("{} = {{}}", ".r".repeat(50_000))), "more than 32 dots"),
        (
            &option(&format!("{} = {}{{{}", ".r".repeat(32), "{ r: ".repeat(62), "}".repeat(63))),
            "more than 64 levels",
        ),
        (&format!("package {};", "a".repeat(500_000)), "more than 1024 bytes"),
        (&format!("enum E {{ {} }}", "A=1;".repeat(10_001)), "at most 10000 values"),
        (&"message M {}".repeat(50_000), "defined twice"),
        (&";".repeat(500_000), "at most 100000 declarations"),
        (
            &format!("extend {} {{ {} }}", "a".repeat(500_000), "optional A a = 1;".repeat(20_000)),
            "more than 1024 bytes",
        ),
        ("message M { extensions 1 to 2, 3 to 4 [a = 1]; }", "a statement with one range"),
        (
            &(option(" = {}") + "extend google.protobuf.MessageOptions { optional bool b = 5000; }"),
            "another extension",
        ),
        ("AAAA", "in the file descriptor"),
    ] {
        assert_refused(parse_with(Kind::Protobuf, text, &[]), reason);
    }
}

#[test]
fn the_deepest_schema_and_the_longest_tokens_fit_on_the_stack() {
    // Like `protoc`, the parser takes 31 levels of messages.
    let option = format!("option (r) = {}{};", "{ r: ".repeat(32) + "{", "}".repeat(33));
    let deep = RECURSIVE_OPTION.to_owned() + &"message M {".repeat(31) + &option + &"}".repeat(31);
    let long = format!("{}option go_package = \"{}\";", " ".repeat(300_000), "é".repeat(300_000));
    let groups = "message M {".to_owned() + &"optional group G = 1 {".repeat(63) + &"}".repeat(64);
    assert_refused(parse_with(Kind::Protobuf, &groups, &[]), "recursion limit");
    for text in [deep, long] {
        let schema = parse_stable(Kind::Protobuf, text.as_bytes()).unwrap();
        assert_eq!(protobuf(&schema.serialized().unwrap()).text(), schema.text());
    }
}

#[test]
fn no_long_token_overflows_the_stack_of_a_lexer() {
    for (start, part, end) in [
        ("", "a", ""),
        ("", "é", ""),
        ("", "1", ""),
        ("0", "7", ""),
        ("0x", "f", ""),
        ("1.", "0", ""),
        ("1e", "0", "1"),
        ("", "-", "1"),
        ("", "\n\t", "1"),
        ("'", "é\\n€", "'"),
        ("", "'a' ", ""),
        ("/*", "é*", "/ 1"),
    ] {
        let token = format!("{start}{}{end}", part.repeat(30_000));
        for value in [format!("{{ r: {token} }}"), token] {
            let text = format!("{RECURSIVE_OPTION} message M {{ option (r) = {value}; }}");
            assert!(parse_with(Kind::Protobuf, &text, &[]).is_err(), "{start}{part}{end}");
        }
    }
}

#[test]
fn invalid_descriptors_are_refused_with_their_reason() {
    let named = |name: &str| DescriptorProto { name: Some(name.into()), ..Default::default() };
    let with = |message_type| FileDescriptorProto { message_type, ..Default::default() };
    let deep =
        (0..90).fold(named("M"), |inner, _| DescriptorProto { nested_type: vec![inner], ..named("M") });
    for (file, reason) in [
        (FileDescriptorProto { syntax: Some("editions".into()), ..Default::default() }, "editions are not"),
        (with(vec![named("A {} message B")]), "line 3:"),
        (with(vec![deep]), "more than 64 levels"),
        (with(vec![DescriptorProto::default(); 350_000]), "more than 300000 values"),
    ] {
        assert_refused(parse_descriptor(&file), reason);
    }
}

#[test]
fn compatibility_follows_the_rules_of_confluent() {
    for (reader, writer, reason) in [
        ("string b = 1; int32 c = 2;", "string a = 1; N d = 3;", ""),
        ("bool a = 1; bytes b = 2; E c = 3;", "uint64 a = 1; string b = 2; int32 c = 3;", ""),
        (
            "sint32 a = 1;",
            "int32 a = 1;",
            "at /M: field 1 (a) is sint32 for the reader, and int32 for the writer",
        ),
        ("double a = 1;", "float a = 1;", "is double"),
        ("bytes a = 1;", "N a = 1;", "is bytes"),
        ("M a = 1;", "N a = 1;", "is M for the reader, and N"),
        ("map<int64, N> b = 1;", "map<int32, N> a = 1;", ""),
        ("map<int32, string> a = 1;", "map<int32, N> a = 1;", "at /M/a: field 2 (value)"),
        ("repeated N a = 1;", "map<int32, N> a = 1;", "a map for the writer"),
        ("string a = 1; repeated N b = 2;", "repeated string a = 1; N b = 2;", ""),
        ("optional int32 a = 1; repeated int32 b = 2;", "int32 a = 1; int32 b = 2;", ""),
        ("repeated int32 a = 1;", "optional int32 a = 1;", "repeated for the reader, and optional"),
        ("int32 a = 1;", "repeated int32 a = 1;", "single for the reader"),
        ("required string a = 1;", "", "the reader requires field 1"),
        ("", "required string a = 1;", "does not have the required field 1"),
        ("message A {}", "", ""),
        ("", "message A {}", "does not have the message M.A"),
        ("", "map<int32, N> a = 1; enum F { Y = 0; }", ""),
        ("oneof o { N a = 1; N b = 2; }", "N a = 1;", ""),
        ("oneof o { N a = 1; N b = 2; }", "oneof o { N a = 1; }", ""),
        ("N a = 1; N b = 2;", "oneof o { N a = 1; N b = 2; }", ""),
        ("oneof o { N a = 1; }", "oneof o { N a = 1; N b = 2; }", "lacks field 2 (b) of the oneof o"),
        ("oneof p { N a = 1; }", "oneof o { N a = 1; N b = 2; }", "lacks field 2 (b) of the oneof o"),
        ("N a = 1;", "oneof o { N a = 1; N b = 2; }", "lacks field 2 (b) of the oneof o"),
        ("oneof o { N a = 1; } N b = 2;", "oneof o { N a = 1; N b = 2; }", ""),
        ("oneof o { N b = 2; } oneof p { N a = 1; }", "oneof o { N a = 1; N b = 2; }", ""),
        ("", "oneof o { N a = 1; N b = 2; }", ""),
        ("oneof o { N b = 2; }", "oneof o { N a = 1; }", "lacks field 1 (a) of the oneof o"),
        ("optional N a = 2;", "optional N a = 1;", ""),
        ("oneof o { N a = 1; N b = 2; }", "N a = 1; N b = 2;", "can set both"),
        ("oneof o { N a = 1; N b = 2; }", "oneof o { N a = 1; } N b = 2;", "can set both"),
    ] {
        assert_verdict(&message(reader), &message(writer), reason);
    }
    assert_verdict(&protobuf("package a;"), &protobuf("package b;"), "the reader's package is \"a\"");
    assert_verdict(&message(""), &parse(Kind::Avro, "\"int\""), "is PROTOBUF, and the writer's is AVRO");
}

#[test]
fn a_record_becomes_one_line_in_the_order_of_the_schema() {
    let order = protobuf(ORDER);
    let line = concat!(
        r#"{"id":18446744073709551615,"note":"","items":{"7":{"count":-2,"price":0.0}},"codes":[1,2,3],"#,
        r#""token":"aGk=","state":"PAID","time":{"seconds":5,"nanos":6}}"#
    );
    assert_eq!(order.decode(AN_ORDER).unwrap(), line);
    assert_eq!(order.decode(b"\x04\0\0\x08\x02").unwrap(), r#"{"count":1,"price":0.0}"#);
    assert_eq!(protobuf(LEGACY).decode(b"\0\x23\x2d\x09\0\0\0\x24").unwrap(), r#"{"part":[{"n":9}]}"#);
    // `Refund` has the index 2 with the entry of the map, and 1 without it.
    for payload in [b"\x04\0\x04\x08\x01", b"\x04\0\x02\x08\x01"] {
        assert_eq!(order.decode(payload).unwrap(), r#"{"is_full":true}"#);
    }
}

#[test]
fn invalid_records_are_refused_with_their_reason() {
    let nested = (0..100).fold(Vec::new(), |inner, _| {
        let mut outer = vec![0x4a];
        prost_reflect::prost::encode_length_delimiter(inner.len(), &mut outer).unwrap();
        [outer, inner].concat()
    });
    let order = protobuf(ORDER);
    for (payload, reason) in [
        (&b""[..], "ends inside"),
        (b"\x02\x02", "do not lead to a message"),
        (b"\x01", "do not lead to a message"),
        (b"\0\x0a\xff\xff\xff\xff\x0f", "ends inside"),
        (b"\0\x08\x01", "shop.Order.note has another type"),
        (b"\0\x0f", "wire type 7"),
        (&[&[0], &nested[..]].concat(), "more than 64 levels"),
        (&[&[0], &[0x7b; 100_000][..]].concat(), "more than 64 levels"),
        (&[vec![0], b"\x20\0".repeat(1_000_001)].concat(), "more than 1000000 fields"),
    ] {
        assert_refused(order.decode(payload), reason);
    }
}

/// Changes of whole words reach the linker much more often than changes of bytes.
#[test]
fn schemas_with_swapped_words_are_refused_or_stable() {
    let mut accepted = 0;
    for seed in 0..1_500 {
        let mut random = Random::new(seed);
        let mut words: Vec<&str> = [ORDER, LEGACY][random.below(2)].split_inclusive([' ', '\n']).collect();
        for _ in 0..=random.below(2) {
            let (to, from) = (random.below(words.len()), random.below(words.len()));
            words[to] = words[from];
        }
        accepted += usize::from(parse_stable(Kind::Protobuf, words.concat().as_bytes()).is_ok());
    }
    assert!(accepted > 20, "only {accepted} schemas were valid");
}

#[test]
fn fuzz_protobuf_schemas() {
    let original = protobuf(ORDER);
    Target::new("protobuf-schema").seeds([ORDER, LEGACY]).allowing(8 << 20, 2_048).rounds(2_000).run(
        |input| {
            let schema = parse_stable(Kind::Protobuf, input)?;
            let _ = (schema.cannot_read(&original), original.cannot_read(&schema), schema.decode(AN_ORDER));
            Ok(())
        },
    );
}

#[test]
fn fuzz_protobuf_descriptors() {
    let seeds =
        [ORDER, LEGACY].map(|text| BASE64_STANDARD.decode(protobuf(text).serialized().unwrap()).unwrap());
    Target::new("protobuf-descriptor")
        .seeds(seeds)
        .allowing(8 << 20, 2_048)
        .rounds(2_000)
        .run(|input| parse_stable(Kind::Protobuf, BASE64_STANDARD.encode(input).as_bytes()).map(drop));
}

#[test]
fn fuzz_protobuf_records() {
    let schema = protobuf(ORDER);
    Target::new("protobuf-record")
        .seeds([AN_ORDER])
        .allowing(64 << 10, 256)
        .run(|input| crate::decode_to_json(&schema, input));
}
