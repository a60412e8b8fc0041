// Checks the report's layout on a phone and on paper, and replaces this page with the problems found.
onload = () => {
  const found = [];
  const [phone, paper] = [...document.querySelectorAll("iframe")].map((frame) => frame.contentDocument);
  [phone, paper].forEach((page) => page.documentElement.getBoundingClientRect());
  // On an idle host, the layout of each frame takes less than 2 s.
  if (performance.now() > 20_000) found.push(`laid out after ${performance.now()} ms`);

  // Otherwise, sections out of view have no size of their own.
  phone.querySelectorAll("section").forEach((section) => (section.style.contentVisibility = "visible"));
  const drawing = phone.querySelector(".drawing");
  const width = drawing.scrollWidth;
  phone.querySelector("main button").click();
  if (drawing.scrollWidth < 2 * width) found.push("the first drawing cannot be enlarged");

  paper.defaultView.dispatchEvent(new Event("beforeprint"));
  if (paper.querySelector(".probes:not([open])")) found.push("the errors of outages are not on paper");
  const cut = [...paper.querySelectorAll(".wide, .drawing")].filter((part) => part.scrollWidth > part.clientWidth + 1);
  cut.forEach((part) => found.push(`cut off on paper: ${part.textContent.slice(0, 100)}`));

  const overlap = (a, b) =>
    Math.min(a.right, b.right) - Math.max(a.left, b.left) > 1 && Math.min(a.bottom, b.bottom) - Math.max(a.top, b.top) > 2;
  for (const page of [phone, paper]) {
    const { scrollWidth, clientWidth } = page.documentElement;
    if (scrollWidth > clientWidth) found.push(`${scrollWidth} px wide on a page of ${clientWidth} px`);
    for (const svg of page.querySelectorAll("svg[role]")) {
      const frame = svg.getBoundingClientRect();
      const labels = [...svg.querySelectorAll("text:not(.pointer)")].map((label) => [label, label.getBoundingClientRect()]);
      labels.forEach(([label, box], index) => {
        const say = (what) => found.push(`${svg.getAttribute("aria-label")}: "${label.textContent}" ${what}`);
        if (box.left < frame.left - 1 || box.right > frame.right + 1) say("is cut off");
        const others = labels.slice(index + 1).filter(([, other]) => overlap(box, other));
        others.forEach(([other]) => say(`overlaps "${other.textContent}"`));
      });
    }
  }

  const search = phone.querySelector("[type=search]");
  search.value = "lease-expiry KILL";
  search.dispatchEvent(new Event("input", { bubbles: true }));
  const shown = [...phone.querySelectorAll(".matrix tbody tr, .experiment")].filter((part) => part.getClientRects().length);
  if (shown.length !== 4) found.push(`a search for 2 experiments shows ${shown.length} rows and sections`);
  document.body.textContent = found.join("\n") || "in order";
};
