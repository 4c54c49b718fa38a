//! What the meta-schema of each draft of JSON Schema accepts.

use ringlog_schemas::Kind;

use crate::parse_with;

pub const DRAFTS: [&str; 5] = ["draft-04", "draft-06", "draft-07", "draft/2019-09", "draft/2020-12"];

/// Each case has: keywords with single quotes; for each of [`DRAFTS`], `+` if they are valid; and a part of
/// the error.
pub const CASES: &[(&str, &str, &str)] = &[
    ("'unknown':{'type':1},'default':{'type':1},'const':{'type':1}", "+++++", ""),
    ("'id':1", "-++++", "at /id: 1 is not of type 'string'"),
    ("'not':{'$schema':'mine'}", "+--++", "at /not/$schema: 'mine' is not a 'uri'"),
    ("'$id':'https://me:pw@[::1.2.3.4]:80/a%20b?c=/d#'", "+++++", ""),
    ("'$id':'//[v7.a:b]/c:d'", "+++++", ""),
    ("'$id':'a b'", "+--++", "at /$id: 'a b' is not a 'uri-reference'"),
    ("'$id':'a%2'", "+--++", "is not a 'uri-reference'"),
    ("'$id':'1:a'", "+--++", "is not a 'uri-reference'"),
    ("'$id':'//a:b'", "+--++", "is not a 'uri-reference'"),
    ("'$id':'//[1::2::3]'", "+--++", "is not a 'uri-reference'"),
    ("'$id':'#a'", "+++--", "at /$id: '#a' does not match"),
    ("'$ref':'#/definitions/ä','definitions':{'ä':{}}", "+--++", "at /$ref:"),
    ("'$ref':1", "+----", "at /$ref:"),
    ("'$ref':'#/definitions/a','definitions':{'a':{}},'title':1", "-----", "at /title:"),
    ("'$dynamicRef':1", "++++-", "at /$dynamicRef:"),
    ("'$anchor':'a:b'", "++++-", "at /$anchor: 'a:b' does not match"),
    ("'$anchor':'_a'", "+++-+", "at /$anchor: '_a' does not match"),
    ("'$recursiveAnchor':true", "++++-", "is not of type 'string'"),
    ("'$recursiveAnchor':'a'", "+++-+", "is not of type 'boolean'"),
    ("'$vocabulary':{'a b':1}", "+++--", "at /$vocabulary/a b: 1 is not of type 'boolean'"),
    ("'examples':{}", "+----", "at /examples: {} is not of type 'array'"),
    ("'$comment':1", "++---", "at /$comment:"),
    ("'readOnly':1", "++---", "at /readOnly:"),
    ("'deprecated':1", "+++--", "at /deprecated:"),
    ("'type':'text'", "-----", "at /type: 'text' is not one of 'array', 'boolean'"),
    ("'type':['null',1]", "-----", "at /type/1: 1 is not of type 'string'"),
    ("'type':['null','null']", "-----", "at /type: ['null','null'] has non-unique elements"),
    ("'type':[]", "-----", "at /type: [] has less than 1 item"),
    ("'enum':[]", "-++++", "at /enum:"),
    ("'enum':[{'a':[1],'b':0},{'b':-0,'a':[1.0]}]", "-++++", "has non-unique elements"),
    ("'enum':[1,1.5,'1',[1],9007199254740993,9007199254740992.0,1e40,1e41]", "+++++", ""),
    ("'minimum':'1'", "-----", "at /minimum: '1' is not of type 'number'"),
    ("'minimum':1,'exclusiveMinimum':true", "+----", "at /exclusiveMinimum:"),
    ("'maximum':1,'exclusiveMaximum':1", "-++++", "at /exclusiveMaximum:"),
    ("'multipleOf':0", "-----", "at /multipleOf: 0 is less than or equal to the minimum of 0"),
    ("'minLength':0,'maxLength':100000000000000000000,'multipleOf':0.1", "+++++", ""),
    ("'minLength':1.0", "-++++", "at /minLength: 1.0 is not of type 'integer'"),
    ("'maxItems':1.5", "-----", "is not of type 'integer'"),
    ("'minProperties':-1", "-----", "at /minProperties: -1 is less than the minimum of 0"),
    ("'minContains':-1", "+++--", "at /minContains:"),
    ("'pattern':'(?<=a)(?<b>.)(?!c)'", "+++++", ""),
    ("'pattern':'(?i)a'", "---++", "at /pattern: '(?i)a' is not a 'regex'"),
    ("'patternProperties':{'(':{}}", "+--++", "at /patternProperties: '(' is not a 'regex'"),
    ("'required':[]", "-++++", "at /required:"),
    ("'required':['a','a']", "-----", "has non-unique elements"),
    ("'dependentRequired':{'a':[1]}", "+++--", "at /dependentRequired/a/0:"),
    ("'not':true", "-++++", "at /not: true is not of type 'object'"),
    ("'additionalProperties':false,'additionalItems':true", "+++++", ""),
    ("'additionalItems':1", "----+", "at /additionalItems: 1 is not of types 'boolean', 'object'"),
    ("'items':[{}]", "++++-", "at /items:"),
    ("'items':[]", "-----", "at /items:"),
    ("'prefixItems':[]", "++++-", "at /prefixItems:"),
    ("'anyOf':[{},{'title':1}]", "-----", "at /anyOf/1/title:"),
    ("'contains':1", "+----", "at /contains:"),
    ("'else':1", "++---", "at /else:"),
    ("'contentSchema':{'title':1}", "+++--", "at /contentSchema/title:"),
    ("'properties':{'a/~':1}", "-----", "at /properties/a~1~0:"),
    ("'definitions':{'a':{'title':1}}", "-----", "at /definitions/a/title:"),
    ("'$defs':{'a':{'title':1}}", "+++--", "at /$defs/a/title:"),
    ("'dependencies':{'a':['b'],'b':{'title':1}}", "-----", "at /dependencies/b/title:"),
    ("'dependencies':{'a':[]}", "-++++", "at /dependencies/a:"),
];

/// The schema of a draft with the keywords of a case.
pub fn document(draft: &str, keywords: &str) -> String {
    format!("{{'$schema':'http://json-schema.org/{draft}/schema',{keywords}}}").replace('\'', "\"")
}

#[test]
fn each_draft_accepts_what_its_meta_schema_allows() {
    for (keywords, verdicts, reason) in CASES {
        for (draft, verdict) in DRAFTS.iter().zip(verdicts.chars()) {
            let error = parse_with(Kind::Json, &document(draft, keywords), &[]).err();
            assert_eq!(error.is_none(), verdict == '+', "{draft}: {keywords}: {error:?}");
            let error = error.map(|error| error.replace('"', "'"));
            assert!(error.as_ref().is_none_or(|error| error.contains(reason)), "{draft}: {error:?}");
        }
    }
}
