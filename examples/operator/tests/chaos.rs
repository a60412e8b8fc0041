fn main() -> std::process::ExitCode {
    recoup::test_suites("tests/chaos")
}
