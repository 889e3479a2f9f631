//! Limits the memory of responses that clients have not read yet. The oldest are dropped, so that a
//! client that has stopped reading cannot keep others from their lists.

use crate::error::ApiError;
use axum::body::{Body, Bytes, HttpBody, to_bytes};
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use futures::stream;
use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::{io, iter};

/// Size of the pieces that a connection takes. Smaller responses are not counted.
const CHUNK: usize = 256 << 10;

/// The responses of all of this process's servers.
pub(crate) static UNREAD: Unread = Unread::new(256 << 20);

/// What is left to send of a response.
#[derive(Debug, Default)]
pub(crate) struct Pieces {
    pieces: VecDeque<Bytes>,
    /// Bytes that they took at first. Repeated ones count once.
    memory: usize,
}

impl Pieces {
    pub(crate) fn push(&mut self, piece: Bytes) {
        self.memory += piece.len();
        self.repeat(piece);
    }

    /// Appends a piece that shares its memory with an earlier one.
    pub(crate) fn repeat(&mut self, piece: Bytes) {
        self.pieces.push_back(piece);
    }

    pub(crate) fn memory(&self) -> usize {
        self.memory
    }

    /// Takes a copy of the next bytes, since a slice would keep the whole in memory.
    fn next_chunk(&mut self) -> Option<Bytes> {
        let mut chunk = Vec::new();
        while chunk.len() < CHUNK
            && let Some(piece) = self.pieces.front_mut()
        {
            chunk.extend_from_slice(&piece.split_to(piece.len().min(CHUNK - chunk.len())));
            self.pieces.pop_front_if(|piece| piece.is_empty());
        }
        (!chunk.is_empty()).then(|| chunk.into())
    }
}

/// `None` once it was dropped.
type Held = Mutex<Option<Pieces>>;

pub(crate) struct Unread {
    max_bytes: usize,
    /// Oldest first.
    responses: Mutex<Vec<Weak<Held>>>,
}

impl Unread {
    const fn new(max_bytes: usize) -> Unread {
        Unread { max_bytes, responses: Mutex::new(Vec::new()) }
    }

    /// Counts a response until it is sent, if it is large and in memory.
    pub(crate) async fn limit(&self, response: Response) -> Response {
        let size = response.body().size_hint().exact().and_then(|size| usize::try_from(size).ok());
        let kind = response.headers().get(header::CONTENT_TYPE);
        let is_json = kind.is_some_and(|kind| kind == "application/json");
        let Some(size) = size.filter(|size| is_json && *size > CHUNK) else {
            return response;
        };
        let (mut head, body) = response.into_parts();
        head.headers.insert(header::CONTENT_LENGTH, size.into());
        match to_bytes(body, size).await {
            Ok(bytes) => {
                let mut pieces = Pieces::default();
                pieces.push(bytes);
                Response::from_parts(head, chunks(self.hold(pieces)))
            }
            Err(error) => {
                let message = format!("cannot read the container engine's response: {error}");
                ApiError::new(StatusCode::BAD_GATEWAY, message).into_response()
            }
        }
    }

    /// Returns a JSON response that counts until it is sent.
    pub(crate) fn json(&self, text: Pieces) -> Response {
        let size: usize = text.pieces.iter().map(Bytes::len).sum();
        let body = if size > CHUNK {
            chunks(self.hold(text))
        } else {
            Vec::from(text.pieces).concat().into()
        };
        let kind = [(header::CONTENT_TYPE, "application/json")];
        (kind, [(header::CONTENT_LENGTH, size)], body).into_response()
    }

    /// Drops older responses to make room.
    fn hold(&self, pieces: Pieces) -> Arc<Held> {
        let mut total = pieces.memory();
        let mut responses = lock(&self.responses);
        responses.retain(|held| held.strong_count() > 0);
        for older in responses.iter().rev().filter_map(Weak::upgrade) {
            let mut older = lock(&older);
            total += older.as_ref().map_or(0, Pieces::memory);
            older.take_if(|_| total > self.max_bytes);
        }
        let held = Arc::new(Mutex::new(Some(pieces)));
        responses.push(Arc::downgrade(&held));
        held
    }
}

fn chunks(held: Arc<Held>) -> Body {
    Body::from_stream(stream::iter(iter::from_fn(move || match lock(&held).as_mut() {
        Some(pieces) => pieces.next_chunk().map(Ok),
        None => Some(Err(io::Error::other("the client is too slow"))),
    })))
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::body::Json;

    #[tokio::test]
    async fn the_oldest_unread_response_makes_room_and_the_others_stay_whole() {
        let (unread, text) = (Unread::new(CHUNK * 5), "abc".repeat(CHUNK * 2 / 3));
        let mut responses = Vec::new();
        for _ in 0..3 {
            responses.push(unread.limit(Json(&text).into_response()).await);
        }
        let mut bodies = Vec::new();
        for response in responses {
            bodies.push(to_bytes(response.into_body(), usize::MAX).await.ok());
        }
        let whole = Some(Bytes::from(format!("{text:?}")));
        assert!(bodies == [None, whole.clone(), whole]);
    }
}
