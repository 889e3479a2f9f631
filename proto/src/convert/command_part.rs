//! Converts the parts of large commands.
//!
//! In the log, a part takes the place of an encoded command. It starts with a marker like that of a
//! batch, so a release that does not know parts rejects it.

use crate::command::{CommandPart, Proposal};
use crate::convert::command::message;
use crate::convert::raw_fields::write_fields;
use crate::convert::{ConvertError, Decoder, field, try_from_wire};
use crate::time::Timestamp;
use crate::wire;

/// Zero, then the number of the layout that follows.
pub(super) const MARK: [u8; 2] = [0, 2];

impl CommandPart {
    /// Encodes the part for the log.
    pub fn encode(&self) -> Vec<u8> {
        let mut out = MARK.to_vec();
        write_fields(&mut out, &wire::CommandPart::from(self));
        out
    }
}

impl Decoder {
    /// Decodes a command from the log, or a part of one.
    ///
    /// # Errors
    /// The bytes are corrupt, or a field is invalid.
    pub fn proposal(&mut self, bytes: &[u8]) -> Result<Proposal, ConvertError> {
        match bytes.strip_prefix(&MARK) {
            Some(part) => message::<wire::CommandPart>(part)
                .and_then(read)
                .map(Proposal::Part)
                .map_err(|error| error.within("part")),
            None => self.command(bytes).map(Proposal::Command),
        }
    }
}

impl From<&CommandPart> for wire::CommandPart {
    fn from(part: &CommandPart) -> Self {
        wire::CommandPart {
            upload_id: part.upload.to_string(),
            command_id: part.command.to_string(),
            at_ms: part.at.as_millis(),
            number: field::wire_position(part.number),
            count: field::wire_position(part.count),
            data: part.data.to_vec(),
        }
    }
}

pub(super) fn read(wire: wire::CommandPart) -> Result<CommandPart, ConvertError> {
    if wire.number >= wire.count {
        return Err(ConvertError::at("number", format!("must be less than {}", wire.count)));
    }
    Ok(CommandPart {
        upload: field::parse("upload_id", &wire.upload_id)?,
        command: field::parse("command_id", &wire.command_id)?,
        at: Timestamp::from_millis(wire.at_ms),
        number: field::position(wire.number),
        count: field::position(wire.count),
        data: wire.data.into(),
    })
}

try_from_wire!(CommandPart => CommandPart, read, "part");

#[cfg(test)]
mod tests {
    use super::*;
    use crate::CommandId;
    use crate::command::Command;
    use crate::convert::{arbitrary_log, decode_entry, encode_entry};
    use proptest::prelude::*;

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(48))]

        #[test]
        fn a_part_survives_the_log_and_is_no_command(part in arbitrary_log::part()) {
            let entry = encode_entry(vec![part.encode()]);
            prop_assert!(Command::decode(&entry).is_err());
            prop_assert_eq!(decode_entry(&entry), Ok((vec![part.encode()], false)));
            prop_assert_eq!(Decoder::default().proposal(&entry), Ok(Proposal::Part(part)));
        }
    }

    fn part(number: usize) -> CommandPart {
        let (id, data) = (CommandId::from_entropy(1), b"hunter2".to_vec().into());
        CommandPart { upload: id, command: id, at: Timestamp::default(), number, count: 2, data }
    }

    #[test]
    fn a_part_after_the_last_one_is_invalid() {
        assert!(Decoder::default().proposal(&part(1).encode()).is_ok());
        assert!(Decoder::default().proposal(&part(2).encode()).is_err());
    }

    #[test]
    fn a_part_does_not_show_its_data() {
        for text in [format!("{:?}", part(0)), format!("{:?}", wire::CommandPart::from(&part(0)))] {
            assert!(text.contains("(7 bytes)") && !text.contains("104, 117"), "{text}");
        }
    }
}
