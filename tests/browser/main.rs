//! Checks the layout of the HTML report in a browser. Each test shows the browser only one font family.

#[expect(dead_code, reason = "this test needs only some of the fixtures")]
#[path = "../../harness/report/tests/fixtures/mod.rs"]
mod fixtures;

use std::{
    fs,
    path::{Path, PathBuf},
    process::{Command, ExitCode},
};

use libtest_mimic::Arguments;
use recoup_engine::runtime::virtual_time;
use recoup_model::{quantity::Frequency, result::RunResult, trials::repetition::repetitions};
use recoup_tests::{
    offline::{TestEnvironment, plans},
    test_requiring,
};

use crate::fixtures::{degraded, load};

fn main() -> ExitCode {
    let arguments = Arguments::from_args();
    let is_installed = |name: &&str| Command::new(name).arg("--version").output().is_ok();
    let browser = ["chromium", "google-chrome"].into_iter().find(is_installed);
    // Liberation has the widths of Arial. DejaVu, the only font of many servers, is a seventh wider.
    let tests = ["DejaVu", "Liberation"].map(|family| {
        test_requiring(
            &arguments,
            &format!("a_report_fits_a_phone_and_paper_and_its_labels_do_not_overlap::{family}"),
            browser.zip(font_directory(family)),
            "needs chromium or google-chrome in PATH, and this font",
            check_layout,
        )
    });
    libtest_mimic::run(&arguments, tests.into()).exit_code()
}

/// The directory in which a font family is installed.
fn font_directory(family: &str) -> Option<PathBuf> {
    let listed =
        Command::new("fc-list").args(["--format", "%{file}\n", &format!("{family} Sans")]).output().ok()?;
    Some(Path::new(String::from_utf8_lossy(&listed.stdout).lines().next()?).parent()?.to_owned())
}

/// Simulates the built-in experiments whose ids have one of these prefixes.
fn results(prefixes: &[&str]) -> RunResult {
    let plans = plans(prefixes).unwrap();
    let running = async { TestEnvironment::new().unwrap().run(&plans, 1).await.unwrap().run };
    virtual_time().unwrap().block_on(running)
}

fn check_layout((browser, fonts): (&str, PathBuf)) {
    // More than eight experiments, with long labels, and with milestones at the end of the axis.
    let mut run = results(&[
        "apiserver/instance-loss",
        "cni/",
        "controller-manager/lease-expiry",
        "etcd/leader-loss",
        "kube-proxy/many-services/one-endpoint",
        "kubelet/partition",
        "scheduler/lease-expiry",
    ]);
    // Use fixtures for what the simulation lacks: changed flags, and a limit for an exponential load ramp.
    run.experiments.extend(degraded::lease_tuning());
    run.experiments.push(degraded::slow_follower());
    let mut loaded = load::loaded().experiments.remove(0);
    for (stage, rate) in loaded.loads[0].stages.iter_mut().zip([50, 100, 200, 3200]) {
        stage.rate = Frequency(rate * 1000);
    }
    run.experiments.push(loaded);
    // A long table of trials. All of them failed, so that as many as possible have a section.
    let mut slow = fixtures::lease_expiry();
    slow.id = "mine/slow".into();
    slow.milestones[2].measure = fixtures::measured(161.0);
    run.experiments.extend((1..=500).map(|trial| {
        let mut built = slow.clone();
        built.trial = trial;
        built
    }));
    run.repetitions = repetitions(&run.experiments);

    // Use frames: a Chromium window is at least 500 pixels wide. The snap package cannot read system temporary folders.
    let dir = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
    let file = dir.path().join("frames.html");
    let phone = recoup_report::html(&run);
    // A screen as wide as a sheet, with the styles for paper.
    let paper = phone.replace("@media screen", "@media speech").replace("@media print", "@media screen");
    let frame = |width: u32, page: &str| {
        let page = page.replace('&', "&amp;").replace('"', "&quot;");
        format!("<iframe width={width} height=900 srcdoc=\"{page}\"></iframe>")
    };
    let script = include_str!("layout.js");
    let frames =
        format!("<meta charset=utf-8>{}{}<script>{script}</script>", frame(390, &phone), frame(1000, &paper));
    fs::write(&file, frames).unwrap();
    let config = dir.path().join("fonts.conf");
    let (fonts, cache) = (fonts.display(), dir.path().display());
    let sans = "<alias><family>sans-serif</family><prefer><family>DejaVu Sans</family></prefer></alias>";
    fs::write(
        &config,
        format!("<fontconfig><dir>{fonts}</dir><cachedir>{cache}</cachedir>{sans}</fontconfig>"),
    )
    .unwrap();
    let output = Command::new(browser)
        .env("FONTCONFIG_FILE", config)
        .args(["--headless=new", "--no-sandbox", "--enable-logging=stderr", "--dump-dom"])
        .arg(format!("--user-data-dir={}", dir.path().join("profile").display()))
        .arg(format!("file://{}", file.display()))
        .output()
        .unwrap();
    let found = String::from_utf8_lossy(&output.stdout);
    let log = String::from_utf8_lossy(&output.stderr);
    let errors: Vec<&str> = log.lines().filter(|line| line.contains("CONSOLE")).collect();
    assert_eq!(errors, [""; 0]);
    assert!(found.contains("<body>in order</body>"), "{found}");
}
