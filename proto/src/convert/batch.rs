//! Encodes several commands into one Raft log entry (batching).
//!
//! An entry is one encoded command or part, or a marker followed by a batch. The marker starts with
//! a zero byte, which no protobuf message does, since 0 is not a valid field number. So entries
//! from releases without batches remain readable.

use crate::convert::command::message;
use crate::convert::{ConvertError, command_part};
use crate::wire;
use prost::Message;

/// Zero, then the version of the layout that follows.
const MARK: [u8; 2] = [0, 1];

/// Encodes a log entry with these encoded commands, of which there must be at least one.
pub fn encode_entry(mut commands: Vec<Vec<u8>>) -> Vec<u8> {
    if commands.len() == 1 {
        return commands.pop().unwrap_or_default();
    }
    let batch = wire::CommandBatch { commands };
    let mut entry = MARK.to_vec();
    entry.extend(batch.encode_to_vec());
    entry
}

/// Decodes a log entry into its encoded commands; `true` if they came as a batch.
///
/// # Errors
/// The entry is corrupt, or has the layout of a newer version.
pub fn decode_entry(entry: &[u8]) -> Result<(Vec<Vec<u8>>, bool), ConvertError> {
    match entry {
        [0, 1, batch @ ..] => Ok((message::<wire::CommandBatch>(batch)?.commands, true)),
        [0, layout, ..] if !entry.starts_with(&command_part::MARK) => Err(ConvertError::new(
            format!("has unknown layout {layout}: it was written by a newer version"),
        )),
        command => Ok((vec![command.to_vec()], false)),
    }
    .map_err(|error| error.within("entry"))
}

/// Encodes the results of a batch.
pub fn encode_results(results: Vec<Vec<u8>>) -> Vec<u8> {
    wire::CommandBatchResult { results }.encode_to_vec()
}

/// Decodes the results of a batch into the encoded result of each command.
///
/// # Errors
/// The bytes are corrupt.
pub fn decode_results(bytes: &[u8]) -> Result<Vec<Vec<u8>>, ConvertError> {
    Ok(message::<wire::CommandBatchResult>(bytes).map_err(|error| error.within("results"))?.results)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::CommandId;
    use crate::command::Command;
    use crate::time::Timestamp;
    use proptest::prelude::*;

    fn command(id: u128) -> Vec<u8> {
        Command {
            id: CommandId::from_entropy(id),
            at: Timestamp::from_millis(1),
            changes: Vec::new(),
            actor: None,
        }
        .encode()
    }

    #[test]
    fn a_single_command_keeps_the_original_format() {
        assert_eq!(encode_entry(vec![command(1)]), command(1));
        let read = decode_entry(&command(1)).unwrap();
        assert_eq!(read, (vec![command(1)], false));
    }

    #[test]
    fn a_batch_keeps_its_order() {
        let commands = vec![command(1), command(2), command(3)];
        let read = decode_entry(&encode_entry(commands.clone())).unwrap();
        assert_eq!(read, (commands, true));
        let results = vec![vec![1], vec![], vec![2, 3]];
        assert_eq!(decode_results(&encode_results(results.clone())).unwrap(), results);
    }

    #[test]
    fn a_newer_layout_is_rejected_with_its_number() {
        let error = decode_entry(&[0, 3, 1]).unwrap_err().to_string();
        assert!(error.contains("layout 3"), "{error}");
    }

    proptest! {
        #[test]
        fn no_bytes_make_the_reader_panic(bytes: Vec<u8>) {
            let _ = decode_entry(&bytes);
            let _ = decode_results(&bytes);
        }

        #[test]
        fn no_command_looks_like_a_batch(id: u128, at: i64) {
            let at = Timestamp::from_millis(at);
            let id = CommandId::from_entropy(id);
            let bytes = Command { id, at, changes: Vec::new(), actor: None }.encode();
            prop_assert_ne!(bytes.first(), Some(&0));
        }
    }
}
