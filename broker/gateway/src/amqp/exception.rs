//! The errors of AMQP. Each closes a channel or the whole connection.

use std::fmt::Display;

use crate::amqp::codec::{Malformed, Method};
use crate::refusal::{Cause, Refusal};

/// The reply codes. Those below 500 close a channel, except for `ConnectionForced`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Code {
    ConnectionForced = 320,
    AccessRefused = 403,
    NotFound = 404,
    ResourceLocked = 405,
    PreconditionFailed = 406,
    FrameError = 501,
    SyntaxError = 502,
    CommandInvalid = 503,
    ChannelError = 504,
    UnexpectedFrame = 505,
    ResourceError = 506,
    NotAllowed = 530,
    NotImplemented = 540,
    InternalError = 541,
}

#[derive(Clone, Debug)]
pub struct Exception {
    pub code: Code,
    pub message: String,
}

impl Code {
    pub fn because(self, message: impl Display) -> Exception {
        Exception { code: self, message: message.to_string() }
    }

    /// The name of the code, such as `NOT_FOUND`. Programs look for it at the start of a reply's text.
    fn name(self) -> String {
        let mut name = String::new();
        for letter in format!("{self:?}").chars() {
            name.extend((letter.is_uppercase() && !name.is_empty()).then_some('_'));
            name.push(letter.to_ascii_uppercase());
        }
        name
    }
}

impl Exception {
    pub fn ends_connection(&self) -> bool {
        !(400..500).contains(&(self.code as u16))
    }

    /// Closes the connection, because of the method with this class and number.
    pub fn of_connection(&self, (class, method): (u16, u16)) -> Method {
        Method::ConnectionClose { code: self.code as u16, text: self.to_string(), class, method }
    }

    /// Closes a channel, because of the method with this class and number.
    pub fn of_channel(&self, (class, method): (u16, u16)) -> Method {
        Method::ChannelClose { code: self.code as u16, text: self.to_string(), class, method }
    }
}

impl Display for Exception {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} - {}", self.code.name(), self.message)
    }
}

impl From<Refusal> for Exception {
    fn from(Refusal { cause, message }: Refusal) -> Exception {
        let code = match cause {
            Cause::Denied => Code::AccessRefused,
            Cause::NotFound => Code::NotFound,
            Cause::Locked => Code::ResourceLocked,
            Cause::Conflict | Cause::Full => Code::PreconditionFailed,
            Cause::Unavailable => Code::InternalError,
        };
        Exception { code, message }
    }
}

impl From<Malformed> for Exception {
    fn from(error: Malformed) -> Exception {
        match error {
            Malformed::Frame(why) => Code::FrameError.because(why),
            Malformed::Syntax(why) => Code::SyntaxError.because(why),
            Malformed::Method(class, number) => {
                Code::NotImplemented.because(format!("class {class} has no method {number}"))
            }
        }
    }
}
