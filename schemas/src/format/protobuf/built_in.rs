//! The files that a schema can import without a reference. Confluent's clients do not register them.
//!
//! `prost-reflect` has the files of `google/protobuf/`. For the others, this file declares the names, types
//! and numbers that records depend on.

pub const META: &str = "confluent/meta.proto";

/// The text of a built-in file outside `google/protobuf/`.
pub fn text(path: &str) -> Option<String> {
    let (package, declarations) = match path {
        META => ("confluent", meta()),
        // The clients do not agree on the name of this folder.
        "confluent/type/decimal.proto" | "confluent/types/decimal.proto" => {
            ("confluent.type", message("Decimal", "bytes value, uint32 precision, int32 scale"))
        }
        _ => ("google.type", google_type(path.strip_prefix("google/type/")?.strip_suffix(".proto")?)?),
    };
    Some(format!("syntax = \"proto3\"; package {package}; {declarations}"))
}

fn meta() -> String {
    let mut text = import("descriptor");
    text += "message Meta { string doc = 1; map<string, string> params = 2; repeated string tags = 3; \
             repeated Rule rules = 4; }";
    text += &message("Rule", "string name, string doc, string expr, string sql");
    for (options, name) in [
        ("File", "file"),
        ("Message", "message"),
        ("Field", "field"),
        ("Enum", "enum"),
        ("EnumValue", "enum_value"),
    ] {
        text += &format!("extend google.protobuf.{options}Options {{ Meta {name}_meta = 1088; }}");
    }
    text
}

fn google_type(file: &str) -> Option<String> {
    const DATE: &str = "int32 year, int32 month, int32 day";
    const TIME: &str = "int32 hours, int32 minutes, int32 seconds, int32 nanos";
    Some(match file {
        "calendar_period" => enumeration(
            "CalendarPeriod",
            "CALENDAR_PERIOD_UNSPECIFIED DAY WEEK FORTNIGHT MONTH QUARTER HALF YEAR",
        ),
        "color" => {
            import("wrappers")
                + &message("Color", "float red, float green, float blue, google.protobuf.FloatValue alpha")
        }
        "date" => message("Date", DATE),
        "datetime" => format!(
            "{} message DateTime {{ {} oneof time_offset {{ {} }} }} {}",
            import("duration"),
            fields(&format!("{DATE}, {TIME}")),
            "google.protobuf.Duration utc_offset = 8; TimeZone time_zone = 9;",
            message("TimeZone", "string id, string version"),
        ),
        "dayofweek" => enumeration(
            "DayOfWeek",
            "DAY_OF_WEEK_UNSPECIFIED MONDAY TUESDAY WEDNESDAY THURSDAY FRIDAY SATURDAY SUNDAY",
        ),
        "decimal" => message("Decimal", "string value"),
        "expr" => message("Expr", "string expression, string title, string description, string location"),
        "fraction" => message("Fraction", "int64 numerator, int64 denominator"),
        "interval" => {
            import("timestamp")
                + &message(
                    "Interval",
                    "google.protobuf.Timestamp start_time, google.protobuf.Timestamp end_time",
                )
        }
        "latlng" => message("LatLng", "double latitude, double longitude"),
        "localized_text" => message("LocalizedText", "string text, string language_code"),
        "money" => message("Money", "string currency_code, int64 units, int32 nanos"),
        "month" => enumeration(
            "Month",
            "MONTH_UNSPECIFIED JANUARY FEBRUARY MARCH APRIL MAY JUNE JULY AUGUST SEPTEMBER OCTOBER NOVEMBER \
             DECEMBER",
        ),
        "phone_number" => format!(
            "message PhoneNumber {{ {} oneof kind {{ {} }} string extension = 3; }}",
            message("ShortCode", "string region_code, string number"),
            fields("string e164_number, ShortCode short_code"),
        ),
        "postal_address" => message(
            "PostalAddress",
            "int32 revision, string region_code, string language_code, string postal_code, \
             string sorting_code, string administrative_area, string locality, string sublocality, \
             repeated string address_lines, repeated string recipients, string organization",
        ),
        "quaternion" => message("Quaternion", "double x, double y, double z, double w"),
        "timeofday" => message("TimeOfDay", TIME),
        _ => return None,
    })
}

fn import(file: &str) -> String {
    format!("import \"google/protobuf/{file}.proto\";")
}

fn message(name: &str, list: &str) -> String {
    format!("message {name} {{ {} }}", fields(list))
}

/// Numbers the fields from 1.
fn fields(list: &str) -> String {
    (1..).zip(list.split(", ")).map(|(number, field)| format!("{field} = {number};")).collect()
}

/// Numbers the values from 0.
fn enumeration(name: &str, list: &str) -> String {
    let values: String =
        (0..).zip(list.split(' ')).map(|(number, value)| format!("{value} = {number};")).collect();
    format!("enum {name} {{ {values} }}")
}
