//! Sends that return their record if they fail.

use std::pin::Pin;
use std::task::{Context, Poll};

use super::delivery::{Acked, Delivery};
use crate::error::{DeliveryError, MultiSendError, SendError};
use crate::record::Record;

/// An error with its record; from [`Producer::send_keeping`](crate::Producer::send_keeping).
#[derive(Clone, PartialEq, Eq, thiserror::Error)]
#[error("{error}")]
#[non_exhaustive]
pub struct Failed<E> {
    /// The record, as it was given.
    pub record: Record,
    /// Why the record has failed.
    pub error: E,
}

/// Leaves out the record, because errors end up in logs.
impl<E: std::fmt::Debug> std::fmt::Debug for Failed<E> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Failed").field("error", &self.error).finish_non_exhaustive()
    }
}

impl Failed<SendError> {
    /// See [`SendError::is_retryable`].
    pub fn is_retryable(&self) -> bool {
        self.error.is_retryable()
    }
}

impl Failed<MultiSendError> {
    /// See [`MultiSendError::is_retryable`].
    pub fn is_retryable(&self) -> bool {
        self.error.is_retryable()
    }
}

impl Failed<DeliveryError> {
    /// See [`DeliveryError::is_retryable`].
    pub fn is_retryable(&self) -> bool {
        self.error.is_retryable()
    }
}

/// A [`Delivery`] whose error has the record.
///
/// # Cancel safety
/// Awaiting `&mut delivery` is cancel safe.
#[derive(Debug)]
pub struct KeptDelivery {
    delivery: Delivery,
    record: Record,
}

impl KeptDelivery {
    #[allow(clippy::result_large_err, reason = "the success has the record too")]
    pub(crate) fn of<E>(sent: Result<Delivery, E>, record: Record) -> Result<Self, Failed<E>> {
        match sent {
            Ok(delivery) => Ok(Self { delivery, record }),
            Err(error) => Err(Failed { record, error }),
        }
    }
}

impl Future for KeptDelivery {
    type Output = Result<Acked, Failed<DeliveryError>>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        let result = Pin::new(&mut self.delivery).poll(context);
        result.map_err(|error| Failed { record: self.record.clone(), error })
    }
}
