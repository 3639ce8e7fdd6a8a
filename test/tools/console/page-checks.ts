/** Assertions on the console's page in Chromium. */
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import type { Page } from 'playwright-core';
import { expect } from 'vitest';

const screenshots = fileURLToPath(new URL('../../../.cache/console/', import.meta.url));

/** Waits until the first match of `selector` contains the text. */
export function expectPageText(page: Page, selector: string, text: string): Promise<void> {
  return expect
    .poll(async () => (await page.locator(selector).allInnerTexts())[0], { timeout: 20_000 })
    .toContain(text);
}

/** Opens a view, such as `locks?filter=a`, without loading the page again. */
export async function openView(page: Page, view: string): Promise<void> {
  await page.evaluate((hash) => location.assign(hash), `#/${view}`);
}

export async function explain(page: Page, name: string): Promise<void> {
  await page.locator('#why-name').fill(name);
  await page.locator('#why-name').press('Enter');
}

/** Checks for overflow and saves a screenshot in `.cache/console`, in both themes and widths. */
export async function checkLayouts(page: Page, name: string): Promise<void> {
  const size = page.viewportSize();
  for (const colorScheme of ['light', 'dark'] as const) {
    for (const width of [1280, 390]) {
      await page.emulateMedia({ colorScheme });
      await page.setViewportSize({ width, height: 844 });
      expect(await page.evaluate('document.documentElement.scrollWidth'), name).toBeLessThanOrEqual(width);
      await page.screenshot({
        path: join(screenshots, `${name}-${colorScheme}-${width}.png`),
        fullPage: true,
        caret: 'initial',
      });
    }
  }
  await page.emulateMedia({ colorScheme: 'light' });
  await page.setViewportSize(size);
}
