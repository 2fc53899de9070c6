// @ts-check
// Sends the requests of the page to `roundelay sim play`.

const ADDRESS = "api/lecture";

/**
 * Returns the answer to a request.
 * @param {string} request
 * @returns {Promise<string>}
 */
export async function exchange(request) {
  const options = { method: "POST", headers: { "content-type": "application/json" }, body: request };
  const response = await fetch(ADDRESS, options).catch(() => null);
  if (!response) throw new Error("the simulator does not answer; start `roundelay sim play` again, with the same --port");

  const text = await response.text();
  if (!response.ok) throw new Error(text.trim());
  return text;
}

/**
 * Returns the run that the command line names, as the parameters of a link.
 * @returns {Promise<Record<string, string>>}
 */
export async function firstRun() {
  return (await fetch(ADDRESS)).json();
}
