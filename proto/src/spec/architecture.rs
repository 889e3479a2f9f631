//! Matches the CPU architectures of nodes against those of images.

/// Returns an architecture's name in images, as Go spells it: `amd64` for `x86_64`.
pub fn image_architecture(arch: &str) -> &str {
    match arch {
        "x86_64" => "amd64",
        "aarch64" => "arm64",
        "x86" => "386",
        "powerpc64" => "ppc64le",
        other => other,
    }
}

/// Whether a node with the architecture `arch` runs images built for `built_for`.
pub fn runs_images_for(arch: &str, built_for: &str) -> bool {
    let own = image_architecture(arch);
    own == built_for || matches!((own, built_for), ("amd64", "386") | ("arm64", "arm"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_architecture_runs_its_own_images_and_32_bit_ones() {
        assert!(runs_images_for("x86_64", "amd64") && runs_images_for("x86_64", "386"));
        assert!(runs_images_for("aarch64", "arm") && runs_images_for("riscv64", "riscv64"));
        assert!(!runs_images_for("x86_64", "arm64") && !runs_images_for("x86", "amd64"));
    }
}
