/** Requests to the JSON gateway. */

/** Posts to the JSON gateway of each endpoint until one succeeds. */
export async function postJson(
  endpoints: readonly string[],
  path: string,
  body: unknown,
): Promise<Readonly<Record<string, unknown>>> {
  let lastError = '';
  for (const endpoint of endpoints) {
    try {
      const init = { method: 'POST', body: JSON.stringify(body), signal: AbortSignal.timeout(10_000) };
      const response = await fetch(`http://${endpoint}/v3/${path}`, init);
      if (response.ok) return (await response.json()) as Readonly<Record<string, unknown>>;
      lastError = await response.text();
    } catch (error) {
      lastError = String(error);
    }
  }
  throw new Error(`${path}: ${lastError}`);
}

export function base64(text: string): string {
  return Buffer.from(text).toString('base64');
}
