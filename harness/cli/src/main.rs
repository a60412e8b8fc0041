//! The `recoup` command.

fn main() -> std::process::ExitCode {
    recoup::internal::main()
}
