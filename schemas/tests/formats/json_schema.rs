use ringlog_fuzz::Target;
use ringlog_schemas::{Kind, Schema};

use crate::{assert_refused, assert_verdict, parse, parse_stable, parse_with};

const ORDER: &str = r##"{"$schema":"https://json-schema.org/draft/2020-12/schema","$id":"https://example.com/a/order",
    "type":"object","required":["id"],"additionalProperties":false,"patternProperties":{"^x-":{"type":"string"}},
    "properties":{"id":{"type":"integer","minimum":1,"multipleOf":1.0},"state":{"enum":["new",2,[{"a":null}]]},
    "next":{"oneOf":[{"type":"null"},{"$ref":"#"}]},"tags":{"prefixItems":[{"$ref":"#tag"}],"items":{"$ref":"#/$defs/a%20b"}}},
    "dependentRequired":{"next":["state"]},"if":{"required":["tags"]},"then":{"not":{"maxProperties":2}},
    "$defs":{"a b":{"$anchor":"tag","maxLength":9,"pattern":"^[a-z]+$"}}}"##;
const DRAFT_4: &str = r#""$schema":"http://json-schema.org/draft-04/schema#""#;
const DRAFT_2020: &str = r#""$schema":"https://json-schema.org/draft/2020-12/schema""#;

fn json(text: &str) -> Schema {
    parse(Kind::Json, text)
}

/// The tables leave out the outer braces, and have single quotes.
fn short(members: &str) -> Schema {
    json(&format!("{{{}}}", members.replace('\'', "\"")))
}

fn assert_verdicts(table: &[(&str, &str, &str)]) {
    for (reader, writer, reason) in table {
        assert_verdict(&short(reader), &short(writer), reason);
    }
}

#[test]
fn the_stored_form_keeps_order_and_digits_and_the_normalized_one_is_sorted() {
    let schema = json("{ \"type\": \"number\",\n \"default\": 1.50, \"x\": {\"b\": \" \", \"a\": 1e2} }");
    assert_eq!(schema.text(), r#"{"type":"number","default":1.50,"x":{"b":" ","a":1e2}}"#);
    assert_eq!(schema.normalized(), r#"{"default":1.50,"type":"number","x":{"a":1e2,"b":" "}}"#);
    assert_eq!(schema.serialized(), None);
}

#[test]
fn invalid_schemas_are_refused_with_their_reason() {
    let link = |number| format!(r##""{number}":{{"$ref":"#/definitions/{}"}},"##, number + 1);
    let chain: String = (0..20_000).map(link).collect();
    for (text, reason) in [
        ("{", "not JSON"),
        ("7", "at /:"),
        (r#"{"default":1e400}"#, "number out of range"),
        (&format!(r#"{{{DRAFT_4},"exclusiveMaximum":true}}"#), r#"at /: "maximum" is a required property"#),
        (r#"{"properties":{"a":{"type":"text"}}}"#, "at /properties/a/type:"),
        (&format!(r#"{{"not":{{"title":[{}1]}}}}"#, "1,".repeat(400_000)), r#"1… is not of type "string""#),
        (r#"{"minimum":0,"exclusiveMinimum":true}"#, "at /exclusiveMinimum:"),
        (r#"{"$ref":"https://example.com/a.json"}"#, "neither in the schema nor in a reference"),
        (r#"{"$ref":"Cargo.toml"}"#, "neither in the schema nor in a reference"),
        (r##"{"$ref":"#/definitions/a"}"##, "neither in the schema nor in a reference"),
        (r##"{"title":"a","not":{"$ref":"#/title"}}"##, "does not lead to a schema"),
        (r##"{"anyOf":[{"$ref":"#"}]}"##, "is a circle"),
        (
            &format!(r##"{{"$ref":"#/definitions/0","definitions":{{{chain}"20000":true}}}}"##),
            "more than 64 levels",
        ),
        (&(r#"{"not":"#.repeat(100_000) + "true" + &"}".repeat(100_000)), "more than 64 levels"),
        (&format!(r#"{{"allOf":[{}{{}}]}}"#, "{},".repeat(300_000)), "more than 100000 subschemas"),
        (&format!(r#"{{"$id":"{}"}}"#, "a".repeat(2_000)), "more than 1024 bytes"),
    ] {
        assert_refused(parse_with(Kind::Json, text, &[]), reason);
    }
}

#[test]
fn the_deepest_schema_of_each_draft_fits_on_the_stack() {
    for draft in ["draft-04", "draft-06", "draft-07", "draft/2019-09", "draft/2020-12"] {
        let deep = |kind: &str| {
            let inner = format!(r#"{}{{"type":"{kind}"}}{}"#, r#"{"items":"#.repeat(62), "}".repeat(62));
            parse_with(
                Kind::Json,
                &format!(r#"{{"$schema":"http://json-schema.org/{draft}/schema","items":{inner}}}"#),
                &[],
            )
        };
        assert_verdict(&deep("null").unwrap(), &deep("string").unwrap(), "the type string");
        assert_refused(deep("text"), &"/items".repeat(40));
    }
}

#[test]
fn an_unknown_meta_schema_is_not_fetched_and_means_draft_7() {
    let schema = json(r#"{"$schema":"https://example.com/mine","const":1}"#);
    assert_verdict(&schema, &json("true"), "enum or const");
}

#[test]
fn references_are_found_by_name_or_uri_and_compared_by_their_contents() {
    let outer = r#"{"$id":"https://example.com/a/outer.json","properties":{
        "x":{"$ref":"inner.json#/definitions/n"},"y":{"$ref":"../b/other.json"}}}"#;
    let [integer, number] = ["integer", "number"].map(|kind| {
        let inner = format!(r#"{{"definitions":{{"n":{{"type":"{kind}"}}}}}}"#);
        parse_with(Kind::Json, outer, &[("inner.json", &inner), ("https://example.com/b/other.json", "{}")])
            .unwrap()
    });
    assert_verdict(&number, &integer, "");
    assert_verdict(&integer, &number, "at /x: the writer allows the type number, and the reader does not");
}

#[test]
fn a_reader_may_loosen_the_keywords_of_simple_values() {
    assert_verdicts(&[
        ("'type':['number','null'],'title':'a'", "'type':'integer','format':'int32'", ""),
        ("'type':'string'", "'type':['string','null']", "allows the type null"),
        ("'maximum':9223372036854775807", "'maximum':9223372036854775808", "maximum of 9223372036854775807"),
        ("'minimum':0", "'exclusiveMinimum':0", ""),
        (&format!("{DRAFT_4},'minimum':0,'exclusiveMinimum':true"), "'minimum':0", "exclusiveMinimum of 0"),
        ("'multipleOf':0.1", "'multipleOf':0.3", ""),
        ("'multipleOf':2", "'type':'integer'", "multipleOf of 2"),
        ("'maxLength':3,'minLength':1", "'maxLength':2,'minLength':2", ""),
        ("'maxLength':3", "'type':'string'", "maxLength of 3"),
        ("'pattern':'a+'", "'pattern':'a'", "cannot be judged"),
        ("'pattern':'^a','maxLength':2", "'enum':['a','aé',7]", ""),
        ("'pattern':'^a'", "'enum':['a','b']", "allows \"b\", and the reader's pattern"),
        ("'enum':[1.0,'a',{'x':1,'y':2}]", "'enum':[{'y':2,'x':1},1]", ""),
        ("'enum':['a']", "'enum':['a','b']", "allows \"b\""),
        ("'enum':[true,false]", "'type':'boolean'", ""),
    ]);
}

#[test]
fn properties_can_be_added_to_a_closed_object_and_removed_from_an_open_one() {
    let (closed, a) = ("'additionalProperties':false", "'properties':{'a':{'type':'string'}}");
    assert_verdicts(&[
        (&format!("{closed},{a}"), closed, ""),
        (closed, &format!("{closed},{a}"), "at /a: the writer allows a value here"),
        ("", a, ""),
        (a, "", "adds the property \"a\", but the writer's object is open"),
        ("'properties':{'a':{'title':'anything'}}", "", ""),
        (a, "'additionalProperties':{'type':'string'}", ""),
        (a, "'patternProperties':{'^a':{'type':'string'}}", ""),
        (
            a,
            "'patternProperties':{'(?!b)':{'type':'null'}},'additionalProperties':false",
            "adds the property",
        ),
        (closed, "", "at /additionalProperties:"),
        (&format!("{DRAFT_2020},'unevaluatedProperties':false,{a}"), closed, ""),
        ("'required':['a']", "'required':['b','a']", ""),
        ("'required':['a'],'properties':{'a':{'default':1}}", "", "requires the property \"a\""),
        ("'dependencies':{'a':['b']}", "", "with \"a\", only the reader requires \"b\""),
    ]);
}

#[test]
fn arrays_are_compared_by_position_in_each_draft() {
    let pair = "'items':[{'type':'integer'},{'type':'null'}],'additionalItems':false";
    assert_verdicts(&[
        ("'items':{'type':['number','null']},'maxItems':2", pair, ""),
        ("'items':{'type':'number'}", pair, "at /1: the writer allows the type null"),
        (&format!("{DRAFT_2020},'prefixItems':[{{'type':'number'}}],'items':{{'type':'null'}}"), pair, ""),
        ("'uniqueItems':true", pair, "uniqueItems"),
        ("'contains':{'const':1}", "'contains':{'const':1},'minItems':2", ""),
        ("'contains':{'const':1}", "'contains':{'const':2}", "cannot be judged"),
    ]);
}

#[test]
fn choices_can_get_more_branches() {
    let event = |name: &str| {
        format!("{{'type':'object','required':['is'],'properties':{{'is':{{'const':'{name}'}}}}}}")
    };
    let (a, b) = (event("a"), event("b"));
    let overlapping = "'oneOf':[{'required':['a']},{'required':['b']}]";
    assert_verdicts(&[
        ("'oneOf':[{'type':'null'},{'type':'number'}]", "'type':['integer','null']", ""),
        ("'type':'string'", "'oneOf':[{'type':'null'},{'type':'string'}]", "allows the type null"),
        ("'anyOf':[{'type':'null'},{'type':'number'}]", "'type':'string'", "no branch of the reader's anyOf"),
        (&format!("'oneOf':[{a},{b},{}]", event("c")), &format!("'oneOf':[{b},{a}]"), ""),
        ("'oneOf':[{'type':'integer'},{'type':'number'}]", "'type':'integer'", "several branches"),
        ("'oneOf':[{'const':1},{'const':2},{'const':3}]", "'enum':[1,3]", ""),
        (overlapping, &format!("{overlapping},'maxProperties':5"), ""),
        ("'oneOf':[{'required':['b']},{'required':['a']}]", overlapping, ""),
        ("'type':'number','maximum':5", "'allOf':[{'type':'integer'},{'maximum':4}]", ""),
        ("'not':{'type':'integer'}", "'not':{'type':'number'}", ""),
        ("'not':{'type':'number'}", "'not':{'type':'integer'}", "the reader's not"),
        ("'if':{'const':1},'then':false", "'if':{'const':2},'then':false", "cannot be judged"),
    ]);
}

#[test]
fn a_change_is_found_in_a_recursive_schema() {
    let (strict, loose) = (json(ORDER), json(&ORDER.replace(r#""maxLength":9"#, r#""maxLength":10"#)));
    assert_verdict(&loose, &strict, "");
    assert_verdict(&strict, &loose, "at /tags/0: the reader's maxLength of 9");
}

#[test]
fn a_dynamic_reference_is_compatible_only_if_nothing_changes() {
    let with = |limit| {
        short(&format!(
            "{DRAFT_2020},'items':{{'$dynamicRef':'#a'}},'$defs':{{'a':{{'$dynamicAnchor':'a','maximum':{limit}}}}}"
        ))
    };
    assert_verdict(&with(1), &with(1), "");
    assert_verdict(&with(1), &with(2), "cannot be judged");
}

#[test]
fn many_paths_to_one_subschema_take_no_exponential_time() {
    let chain = |links: usize, link: &str, last: &str| {
        let link = |number: usize| {
            format!("'{number}':{},", link.replace("NEXT", &format!("{{'$ref':'#/$defs/{}'}}", number + 1)))
        };
        short(&format!(
            "'$ref':'#/$defs/0','$defs':{{{}'{links}':{{'type':'{last}'}}}}",
            (0..links).map(link).collect::<String>()
        ))
    };
    for (links, link) in [(5_000, "{'properties':{'a':NEXT,'b':NEXT}}"), (30, "{'allOf':[NEXT,NEXT]}")] {
        assert_verdict(&chain(links, link, "number"), &chain(links, link, "integer"), "");
        assert_verdict(
            &chain(links, link, "integer"),
            &chain(links, link, "number"),
            "allows the type number",
        );
    }
    let choices = |last| chain(30, "{'anyOf':[NEXT,NEXT]}", last);
    assert_verdict(&choices("number"), &choices("number"), "");
    assert_verdict(&choices("number"), &choices("integer"), "too complex");
}

#[test]
fn a_record_loses_only_its_spaces() {
    let schema = json("false");
    assert_eq!(
        schema.decode(b"{ \"b\": 1.10e400,\n\"a\": [\" \\\" \"] }").unwrap(),
        r#"{"b":1.10e400,"a":[" \" "]}"#
    );
    assert_refused(schema.decode(b"{} {}"), "not JSON");
    assert_refused(schema.decode(b"\"\xff\""), "not UTF-8");
    assert_refused(schema.decode(&[[b'['; 100_000], [b']'; 100_000]].concat()), "more than 64 levels");
}

#[test]
fn fuzz_json_schemas() {
    let original = json(ORDER);
    let older = ORDER.replace("draft/2020-12", "draft-07");
    Target::new("json-schema").seeds([ORDER, &older]).allowing(16 << 20, 2_048).rounds(5_000).run(|input| {
        let schema = parse_stable(Kind::Json, input)?;
        let _ = (schema.cannot_read(&original), original.cannot_read(&schema));
        Ok(())
    });
}

#[test]
fn fuzz_json_records() {
    let schema = json("true");
    Target::new("json-record")
        .seeds([ORDER])
        .rounds(5_000)
        .run(|input| crate::decode_to_json(&schema, input));
}
