//! Reads log records in order, across files, while they are written and rotated.

use super::format::decode;
use super::{LogLine, file, numbers};
use std::fs::File;
use std::io;
use std::io::{BufRead, BufReader, Seek, SeekFrom};
use std::path::{Path, PathBuf};

/// The number of a log file, and the offset of a record in it.
pub(super) type Position = (u64, u64);

/// A position in the log files of one directory.
#[derive(Debug)]
pub(super) struct RecordReader {
    dir: PathBuf,
    current: Option<(u64, BufReader<File>)>,
    /// A record that is not complete yet.
    unfinished: Vec<u8>,
}

impl RecordReader {
    /// Starts with the oldest record that is kept.
    pub(super) fn new(dir: &Path) -> Self {
        Self { dir: dir.to_owned(), current: None, unfinished: Vec::new() }
    }

    /// Seeks to a position, or to the oldest remaining record if its file was rotated away.
    pub(super) fn seek(&mut self, (number, offset): Position) -> io::Result<()> {
        match File::open(file(&self.dir, number)) {
            Ok(mut opened) => {
                opened.seek(SeekFrom::Start(offset))?;
                self.current = Some((number, BufReader::new(opened)));
                Ok(())
            }
            // The file was rotated away: continue with the oldest one that exists.
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            Err(error) => Err(error),
        }
    }

    /// Reads the next record; `None` if there is none yet.
    pub(super) fn next(&mut self) -> io::Result<Option<(Position, LogLine)>> {
        loop {
            let Some((number, reader)) = &mut self.current else {
                match numbers(&self.dir)?.first() {
                    Some(&first) => self.seek((first, 0))?,
                    None => return Ok(None),
                }
                if self.current.is_none() {
                    return Ok(None);
                }
                continue;
            };
            let number = *number;
            let start = reader.stream_position()? - self.unfinished.len() as u64;
            reader.read_until(b'\n', &mut self.unfinished)?;
            if self.unfinished.ends_with(b"\n") {
                self.unfinished.pop();
                let line = decode(&std::mem::take(&mut self.unfinished));
                if let Some(line) = line {
                    return Ok(Some(((number, start), line)));
                }
                continue;
            }
            // End of the file. The next file is created before its first record is written, so once
            // it exists, this one is complete after it was read to its end once more.
            let Some(next) = numbers(&self.dir)?.into_iter().find(|&n| n > number) else {
                return Ok(None);
            };
            let before = self.unfinished.len();
            reader.read_until(b'\n', &mut self.unfinished)?;
            if self.unfinished.len() > before {
                if self.unfinished.ends_with(b"\n") {
                    self.unfinished.pop();
                    if let Some(line) = decode(&std::mem::take(&mut self.unfinished)) {
                        return Ok(Some(((number, start), line)));
                    }
                }
                continue;
            }
            self.unfinished.clear();
            self.current = None;
            self.seek((next, 0))?;
        }
    }
}
