// Appended to the page of a timeline by `timeline.rs`. It uses the page as a reader does, and
// leaves what Chromium has laid out in `window.measured`, in pixels.
{
  const boxes = (selector) => [...document.querySelectorAll(selector)].map((element) => {
    const { left, right, top, bottom } = element.getBoundingClientRect();
    return { left, right, top, bottom, text: element.textContent };
  });

  const ends = (path) => [0, path.getTotalLength()].map((length) => {
    const { x, y } = path.getPointAtLength(length).matrixTransform(path.getScreenCTM());
    return { x, y };
  });

  const measure = () => ({
    names: boxes("#names .name"),
    reigns: boxes(".span.reign"),
    outages: boxes(".span.outage"),
    marks: boxes(".span.mark"),
    steps: boxes(".span.step"),
    folds: boxes(".fold"),
    labels: boxes(".label"),
    texts: boxes("figure > svg text"),
    picture: boxes("figure > svg")[0],
    votes: [...document.querySelectorAll(".at > .vote")].map(ends),
  });

  const plain = measure();
  for (let click = 0; click < 3; click++) {
    document.getElementById("larger").click();
  }
  const zoomed = measure();
  const listed = [...document.querySelectorAll("tbody tr:not([hidden])")];
  listed[0].click();
  window.measured = {
    plain,
    zoomed,
    listed: listed.map((row) => row.cells[2].textContent),
    details: document.getElementById("details").innerText,
    cursor: boxes("#cursor")[0],
    chosen_votes: measure().votes,
    images: document.images.length,
  };
}
