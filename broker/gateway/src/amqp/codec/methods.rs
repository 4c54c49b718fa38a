//! The methods of AMQP 0-9-1, with RabbitMQ's extensions. Fields that the standard reserves are `unused`.

use bytes::{BufMut, Bytes, BytesMut};

use super::fields::{Field, Malformed, Reader, Writer};
use super::table::Table;

macro_rules! methods {
    ($($class:literal $number:literal $name:ident { $($field:ident: $type:ty),* })*) => {
        #[derive(Clone, Debug, PartialEq)]
        pub enum Method {
            $($name { $($field: $type),* },)*
        }

        /// A method without its fields.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum MethodKind {
            $($name,)*
        }

        impl MethodKind {
            /// The class and the number of the method.
            pub fn ids(self) -> (u16, u16) {
                [$(($class, $number)),*][self as usize]
            }
        }

        impl Method {
            pub fn kind(&self) -> MethodKind {
                match self {
                    $(Method::$name { .. } => MethodKind::$name,)*
                }
            }

            pub(super) fn read(from: &mut Reader) -> Result<Method, Malformed> {
                match (from.field()?, from.field()?) {
                    $(($class, $number) => Ok(Method::$name { $($field: from.field()?),* }),)*
                    (class, number) => Err(Malformed::Method(class, number)),
                }
            }

            pub(super) fn write(&self, to: &mut BytesMut) {
                let (class, number) = self.kind().ids();
                to.put_u16(class);
                to.put_u16(number);
                let writer = &mut Writer::new(to);
                match self {
                    $(Method::$name { $($field),* } => { $($field.write(writer);)* })*
                }
            }
        }
    };
}

methods! {
    10 10 ConnectionStart { major: u8, minor: u8, properties: Table, mechanisms: Bytes, locales: Bytes }
    10 11 ConnectionStartOk { properties: Table, mechanism: String, response: Bytes, locale: String }
    10 30 ConnectionTune { channel_max: u16, frame_max: u32, heartbeat: u16 }
    10 31 ConnectionTuneOk { channel_max: u16, frame_max: u32, heartbeat: u16 }
    10 40 ConnectionOpen { vhost: String, unused: String, insist: bool }
    10 41 ConnectionOpenOk { unused: String }
    10 50 ConnectionClose { code: u16, text: String, class: u16, method: u16 }
    10 51 ConnectionCloseOk {}
    10 60 ConnectionBlocked { reason: String }
    10 61 ConnectionUnblocked {}
    10 70 ConnectionUpdateSecret { secret: Bytes, reason: String }
    10 71 ConnectionUpdateSecretOk {}

    20 10 ChannelOpen { unused: String }
    20 11 ChannelOpenOk { unused: Bytes }
    20 20 ChannelFlow { active: bool }
    20 21 ChannelFlowOk { active: bool }
    20 40 ChannelClose { code: u16, text: String, class: u16, method: u16 }
    20 41 ChannelCloseOk {}

    30 10 AccessRequest { realm: String, flags: u8 }
    30 11 AccessRequestOk { unused: u16 }

    40 10 ExchangeDeclare {
        unused: u16, name: String, kind: String, passive: bool, durable: bool, auto_delete: bool,
        internal: bool, no_wait: bool, arguments: Table
    }
    40 11 ExchangeDeclareOk {}
    40 20 ExchangeDelete { unused: u16, name: String, if_unused: bool, no_wait: bool }
    40 21 ExchangeDeleteOk {}
    40 30 ExchangeBind { unused: u16, to: String, from: String, key: String, no_wait: bool, arguments: Table }
    40 31 ExchangeBindOk {}
    40 40 ExchangeUnbind {
        unused: u16, to: String, from: String, key: String, no_wait: bool, arguments: Table
    }
    40 51 ExchangeUnbindOk {}

    50 10 QueueDeclare {
        unused: u16, name: String, passive: bool, durable: bool, exclusive: bool, auto_delete: bool,
        no_wait: bool, arguments: Table
    }
    50 11 QueueDeclareOk { name: String, messages: u32, consumers: u32 }
    50 20 QueueBind { unused: u16, queue: String, from: String, key: String, no_wait: bool, arguments: Table }
    50 21 QueueBindOk {}
    50 30 QueuePurge { unused: u16, queue: String, no_wait: bool }
    50 31 QueuePurgeOk { messages: u32 }
    50 40 QueueDelete { unused: u16, queue: String, if_unused: bool, if_empty: bool, no_wait: bool }
    50 41 QueueDeleteOk { messages: u32 }
    50 50 QueueUnbind { unused: u16, queue: String, from: String, key: String, arguments: Table }
    50 51 QueueUnbindOk {}

    60 10 BasicQos { bytes: u32, messages: u16, global: bool }
    60 11 BasicQosOk {}
    60 20 BasicConsume {
        unused: u16, queue: String, consumer: String, no_local: bool, no_ack: bool, exclusive: bool,
        no_wait: bool, arguments: Table
    }
    60 21 BasicConsumeOk { consumer: String }
    60 30 BasicCancel { consumer: String, no_wait: bool }
    60 31 BasicCancelOk { consumer: String }
    60 40 BasicPublish { unused: u16, exchange: String, key: String, mandatory: bool, immediate: bool }
    60 50 BasicReturn { code: u16, text: String, exchange: String, key: String }
    60 60 BasicDeliver { consumer: String, tag: u64, redelivered: bool, exchange: String, key: String }
    60 70 BasicGet { unused: u16, queue: String, no_ack: bool }
    60 71 BasicGetOk { tag: u64, redelivered: bool, exchange: String, key: String, messages: u32 }
    60 72 BasicGetEmpty { unused: String }
    60 80 BasicAck { tag: u64, multiple: bool }
    60 90 BasicReject { tag: u64, requeue: bool }
    60 100 BasicRecoverAsync { requeue: bool }
    60 110 BasicRecover { requeue: bool }
    60 111 BasicRecoverOk {}
    60 120 BasicNack { tag: u64, multiple: bool, requeue: bool }

    85 10 ConfirmSelect { no_wait: bool }
    85 11 ConfirmSelectOk {}

    90 10 TxSelect {}
    90 20 TxCommit {}
    90 30 TxRollback {}
}
