//! Parses `--gpus`, which has the syntax of `docker run`.

use weft_proto::spec::{ALL_GPUS, GpuRequest};
use weft_proto::wire;

const EXPECTED: &str = "expected all, none, a count, or device=ID,ID; add driver=NAME for a vendor";

/// The value of `--gpus`; `None` for no GPUs.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Gpus(pub(crate) Option<wire::GpuRequest>);

pub(crate) fn parse(text: &str) -> Result<Gpus, String> {
    let mut request = wire::GpuRequest::default();
    let mut key = "count";
    // Docker needs quotes around a list, and its users write them.
    for part in text.split(',').map(|part| part.trim_matches('"')) {
        let value;
        (key, value) = match part.split_once('=') {
            // The key of a CDI name.
            Some((kind, _)) if kind.contains('/') => ("device", part),
            Some(pair) => pair,
            None if matches!(key, "device" | "capabilities") => (key, part),
            None => ("count", part),
        };
        match (key, value) {
            ("count", "none" | "0") => return Ok(Gpus(None)),
            ("count", ALL_GPUS | "-1") => request.count = 0,
            ("count", count) => request.count = count.parse().map_err(|_| EXPECTED)?,
            ("device", id) => request.ids.push(id.to_owned()),
            ("driver", name) => name.clone_into(&mut request.driver),
            // CDI gives all of them.
            ("capabilities", _) => {}
            _ => return Err(EXPECTED.to_owned()),
        }
    }
    GpuRequest::try_from(request.clone()).map_err(|error| error.problem().to_owned())?;
    Ok(Gpus(Some(request)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_spellings_of_docker_are_read() {
        for (text, expected) in [
            ("all", "GPUs"),
            ("2", "2 GPUs"),
            ("count=1,driver=amd", "1 amd GPU"),
            ("driver=amd,1", "1 amd GPU"),
            ("\"device=0,2\"", "GPU 0 and 2"),
            (
                "device=nvidia.com/gpu=0,nvidia.com/gpu=1",
                "GPU nvidia.com/gpu=0 and nvidia.com/gpu=1",
            ),
            ("all,\"capabilities=compute,utility\"", "GPUs"),
        ] {
            let request = GpuRequest::try_from(parse(text).unwrap().0.unwrap()).unwrap();
            assert_eq!(request.to_string(), expected, "{text}");
        }
        assert_eq!(parse("none"), Ok(Gpus(None)));
        for text in ["", "many", "device=", "1,device=0", "options=x", "driver=A B"] {
            assert!(parse(text).is_err(), "{text}");
        }
    }
}
