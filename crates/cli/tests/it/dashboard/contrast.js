// Returns the texts whose contrast ratio is too low, each with its ratio. WCAG 2 requires 4.5 for
// small text and 3 for large text.
const canvas = document.createElement("canvas").getContext("2d", { willReadFrequently: true });

/** Paints a CSS color over a background, and returns the result. */
function paint(color, ground) {
  canvas.fillStyle = `rgb(${ground.join(" ")})`;
  canvas.fillRect(0, 0, 1, 1);
  canvas.fillStyle = color;
  canvas.fillRect(0, 0, 1, 1);
  return [...canvas.getImageData(0, 0, 1, 1).data].slice(0, 3);
}

const grounds = new Map();
function ground(element) {
  if (!element) return [255, 255, 255];
  if (!grounds.has(element)) grounds.set(element, paint(getComputedStyle(element).backgroundColor, ground(element.parentElement)));
  return grounds.get(element);
}

function luminance(color) {
  const [r, g, b] = color.map((part) => part / 255).map((part) => (part <= 0.03928 ? part / 12.92 : ((part + 0.055) / 1.055) ** 2.4));
  return 0.2126 * r + 0.7152 * g + 0.0722 * b;
}

function contrast(element) {
  const under = ground(element);
  const [dark, light] = [luminance(under), luminance(paint(getComputedStyle(element).color, under))].sort((a, b) => a - b);
  return (light + 0.05) / (dark + 0.05);
}

const hasText = (element) => [...element.childNodes].some((node) => node.nodeType === Node.TEXT_NODE && node.data.trim());
return [...document.querySelectorAll("body *")]
  .filter((element) => !element.closest("svg, noscript, [hidden], .skip") && hasText(element) && element.checkVisibility())
  .map((element) => [element.textContent.slice(0, 30), contrast(element), parseFloat(getComputedStyle(element).fontSize) >= 18.6])
  .filter(([, found, large]) => found < (large ? 3 : 4.5))
  .map(([text, found]) => `${text}: ${found.toFixed(2)}`);
