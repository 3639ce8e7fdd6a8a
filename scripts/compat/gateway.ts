/** Requests to the JSON gateway. */

/** Calls the JSON gateway of any member that answers. */
export async function ask(
  endpoints: readonly string[],
  path: string,
  body: unknown,
): Promise<Readonly<Record<string, unknown>>> {
  let why = '';
  for (const endpoint of endpoints) {
    try {
      const asked = { method: 'POST', body: JSON.stringify(body), signal: AbortSignal.timeout(10_000) };
      const answer = await fetch(`http://${endpoint}/v3/${path}`, asked);
      if (answer.ok) return (await answer.json()) as Readonly<Record<string, unknown>>;
      why = await answer.text();
    } catch (error) {
      why = String(error);
    }
  }
  throw new Error(`${path}: ${why}`);
}

export function base64(text: string): string {
  return Buffer.from(text).toString('base64');
}
