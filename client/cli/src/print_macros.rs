//! Replaces the standard library's printing macros in this crate, so that no command can forget to
//! filter what it prints. See [`weft_client::terminal_text`].

macro_rules! eprint {
    ($($arg:tt)*) => {
        std::eprint!("{}", weft_client::terminal_text::for_stderr(&format!($($arg)*)))
    };
}

macro_rules! eprintln {
    () => {
        std::eprintln!()
    };
    ($($arg:tt)*) => {
        std::eprintln!("{}", weft_client::terminal_text::for_stderr(&format!($($arg)*)))
    };
}

macro_rules! println {
    ($($arg:tt)*) => {
        std::println!("{}", weft_client::terminal_text::for_stdout(&format!($($arg)*)))
    };
}
