/** Markdown formatting for the generated reference. */

/** Generated text by the name in a page's `<!-- generated: NAME -->` marker. */
export type Sections = Readonly<Record<string, string>>;

/** Replaces the text between each section's marker and the next `<!-- end -->`. */
export function fillSections(page: string, sections: Sections): string {
  return Object.entries(sections).reduce((text, [name, body]) => {
    const marker = `<!-- generated: ${name} -->`;
    const start = text.indexOf(marker);
    const end = text.indexOf('<!-- end -->', start);
    if (start < 0 || end < 0) throw new Error(`"${page.split('\n')[0]}" needs ${marker}, followed by <!-- end -->`);
    return text.slice(0, start) + paragraphs(marker, body, text.slice(end));
  }, page);
}

export function paragraphs(...texts: readonly string[]): string {
  return texts.filter((text) => text !== '').join('\n\n');
}

/** Returns nothing if there are no rows. */
export function table(header: readonly string[], rows: readonly (readonly string[])[]): string {
  if (rows.length === 0) return '';
  const line = (cells: readonly string[]): string =>
    `| ${cells.map((cell) => cell.replaceAll('|', '\\|').replaceAll('\n', ' ')).join(' | ')} |`;
  return [header, header.map(() => '---'), ...rows].map(line).join('\n');
}

export function code(text: string): string {
  return text === '' ? '' : `\`${text}\``;
}

export function codeBlock(language: string, text: string): string {
  return text === '' ? '' : `\`\`\`${language}\n${text.trimEnd()}\n\`\`\``;
}

/** Converts help text: flags become code, indented lines a code block, and `<` and `*` outside code are escaped. */
export function prose(text: string): string {
  return text.replace(/^ {2}.*|`[^`]*`|--[a-z][\w-]*|[<*]/gm, (match) => {
    if (match.startsWith(' ')) return `  ${match}`;
    if (match.startsWith('--')) return code(match);
    return match.startsWith('`') ? match : `\\${match}`;
  });
}
