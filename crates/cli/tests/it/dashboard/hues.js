// @ts-check
// Finds the machines that are drawn in red, amber or green, which mean states.
{
  /** The hues from cyan to magenta, in degrees of HSL. */
  const NEUTRAL = { min: 180, max: 310 };
  const canvas = /** @type {CanvasRenderingContext2D} */ (document.createElement("canvas").getContext("2d", { willReadFrequently: true }));

  /**
   * Returns the hue that the screen shows for a CSS color.
   * @param {string} color
   */
  function hueOf(color) {
    const probe = document.body.appendChild(document.createElement("i"));
    probe.style.color = color;
    canvas.fillStyle = getComputedStyle(probe).color;
    probe.remove();

    canvas.fillRect(0, 0, 1, 1);
    const [red, green, blue] = canvas.getImageData(0, 0, 1, 1).data;
    const angle = Math.atan2(Math.sqrt(3) * (green - blue), 2 * red - green - blue);
    return ((angle * 180) / Math.PI + 360) % 360;
  }

  function colorsOfStates() {
    // The lecture shows harm in red, and a crash in gray.
    const machines = [...document.querySelectorAll("[style*='--hue']:not(.harmed, .stopped)")];
    const colors = new Set(machines.map((machine) => getComputedStyle(machine).getPropertyValue("--member")));
    return [...colors].filter((color) => hueOf(color) < NEUTRAL.min || hueOf(color) > NEUTRAL.max);
  }

  Object.assign(window, { colorsOfStates });
}
