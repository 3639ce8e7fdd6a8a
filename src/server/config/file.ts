/**
 * Reads --config-file in etcd's YAML or JSON format. Maps each key to a flag and each value to text, which is then
 * parsed like a command-line value.
 */
import { readFileSync } from 'node:fs';
import type { Document, Node, Pair, YAMLMap } from 'yaml';
import { isAlias, isMap, isScalar, isSeq, LineCounter, parseDocument, visit } from 'yaml';
import { nearestName } from '../../base/argv.ts';
import { errorCode } from '../../platform/error-code.ts';
import { ConfigError } from './error.ts';
import type { MemberFlag } from './flags/definition.ts';
import { findFlag, flagNames } from './flags/flags.ts';

/** A flag's value, and its source as shown in messages. */
export interface FlagValue {
  readonly text: string;
  readonly source: string;
  /** The items, if the value is a list in a configuration file. */
  readonly items?: readonly string[] | undefined;
}

export interface ConfigFile {
  readonly path: string;
  /** Keyed by the flag's current name. */
  readonly values: ReadonlyMap<string, FlagValue>;
  readonly warnings: readonly string[];
}

/** Flag prefix of each section: `peer-transport-security: {cert-file: …}` is --peer-cert-file. */
const sections: ReadonlyMap<string, string> = new Map([
  ['client-transport-security', ''],
  ['peer-transport-security', 'peer-'],
  // etcd also reads these fields of its Go structure. They are its only way to name a CRL in a file.
  ['clienttlsinfo', ''],
  ['peertlsinfo', 'peer-'],
  ['socket-options', 'socket-'],
  ['discovery-config', 'discovery-'],
  ['discovery-config.client', 'discovery-'],
  ['discovery-config.client.secure', 'discovery-'],
  ['discovery-config.client.auth', 'discovery-'],
]);

/** Keys in sections whose flag has another name. */
const flagsByKey: ReadonlyMap<string, string> = new Map([
  ['client-transport-security.allowed-hostname', 'client-cert-allowed-hostname'],
  ['client-transport-security.allowed-cn', 'client-cert-allowed-cn'],
  ['client-transport-security.crl-file', 'client-crl-file'],
  ['clienttlsinfo.crlfile', 'client-crl-file'],
  ['peertlsinfo.crlfile', 'peer-crl-file'],
  ['peer-transport-security.allowed-cn', 'peer-cert-allowed-cn'],
  ['peer-transport-security.allowed-hostname', 'peer-cert-allowed-hostname'],
  ['discovery-config.client.auth.username', 'discovery-user'],
]);

/** Throws a `ConfigError` that names the line. */
export function readConfigFile(path: string): ConfigFile {
  const lines = new LineCounter();
  const document = parseDocument(readText(path), {
    // Keeps scalars as text: each flag parses its own numbers and booleans.
    schema: 'failsafe',
    // As in etcd, the last duplicate wins. We also warn about it.
    uniqueKeys: false,
    lineCounter: lines,
    prettyErrors: false,
  });
  const [error] = document.errors;
  if (error !== undefined) {
    const reason = /tab/i.test(error.message)
      ? 'is indented with a tab, which YAML does not allow; use spaces'
      : `is not valid YAML: ${error.message}`;
    throw new ConfigError('config-file', `line ${lines.linePos(error.pos[0]).line} of ${path} ${reason}`);
  }
  return new ConfigFileReader(path, document, lines).read();
}

function readText(path: string): string {
  try {
    // Normalize line endings, and non-breaking spaces copied from web pages. No valid value contains either.
    return decodeText(readFileSync(path)).replace(/\r\n?/g, '\n').replaceAll('\u00a0', ' ');
  } catch (error) {
    const code = errorCode(error);
    const reason =
      code === 'ENOENT' ? 'does not exist' : code === 'EISDIR' ? 'is a directory' : `cannot be read (${code})`;
    throw new ConfigError('config-file', `${path} ${reason}; specify a YAML configuration file`);
  }
}

/** UTF-8, or UTF-16 with a byte order mark, as some editors on Windows write it. */
function decodeText(bytes: Buffer): string {
  const encoding =
    bytes[0] === 0xff && bytes[1] === 0xfe ? 'utf-16le' : bytes[0] === 0xfe && bytes[1] === 0xff ? 'utf-16be' : 'utf-8';
  return new TextDecoder(encoding).decode(bytes);
}

type Section = YAMLMap<Node, Node | null>;
/** `merged`: the key is in a mapping that YAML's `<<` includes from elsewhere. */
type KeyOrigin = 'direct' | 'merged';

class ConfigFileReader {
  readonly #path: string;
  readonly #document: Document;
  readonly #lines: LineCounter;
  readonly #values = new Map<string, FlagValue & { line: number; origin: KeyOrigin }>();
  /** Unknown keys that have a value other than false. */
  readonly #ignored: { readonly path: string; readonly line: number }[] = [];
  readonly #warnings: string[] = [];

  constructor(path: string, document: Document, lines: LineCounter) {
    this.#path = path;
    this.#document = document;
    this.#lines = lines;
  }

  read(): ConfigFile {
    this.#rejectCycles();
    const root = this.#document.contents;
    if (isMap(root)) {
      this.#readSection('', root as Section, 'direct');
    } else if (root !== null && !(isScalar(root) && root.value === '')) {
      throw new ConfigError('config-file', `${this.#path} is not a mapping; write one "name: value" per line`);
    }
    for (const { path, line } of this.#ignored) this.#checkIgnored(path, line);
    if (this.#values.size === 0) this.#warnings.push(`${this.#path} has no settings; using the defaults`);
    return { path: this.#path, values: this.#values, warnings: this.#warnings };
  }

  /**
   * An unknown key only causes a warning. But a misspelled or misplaced security setting would leave a port more open
   * than the file intends. So this throws if the key resembles one, which the patterns match loosely. A key that would
   * require certificates does no harm if a CA file requires them anyway.
   */
  #checkIgnored(path: string, line: number): void {
    const restricts = /al+ow(ed)?.?(cn|host|name)|crl|whitelist|cipher|tls.?min|servername/.test(path);
    const requiresCertificates = /cert.?auth|trust(ed)?.?ca|transport.?security$/.test(path);
    const hasCa = this.#values.has(path.includes('peer') ? 'peer-trusted-ca-file' : 'trusted-ca-file');
    if (restricts || (requiresCertificates && !hasCa)) {
      throw this.#error(
        line,
        `${path} is an unknown key, so its restriction would not be enforced; correct its spelling or indentation, or remove it`,
      );
    }
  }

  /** The value read last wins. So this reads merged mappings from the last to the first, then own keys. */
  #readSection(path: string, { items }: Section, origin: KeyOrigin): void {
    const named = items.map((pair) => ({ key: isScalar(pair.key) ? String(pair.key.value).trim() : '', pair }));
    for (const { key, pair } of named) {
      const source = key === '<<' ? this.#resolveAlias(pair.value) : undefined;
      for (const one of isSeq(source) ? source.items.toReversed() : [source]) {
        const found = this.#resolveAlias(one as Node | null);
        if (isMap(found)) this.#readSection(path, found as Section, 'merged');
      }
    }
    // As in etcd, case does not matter.
    for (const { key, pair } of named) if (key !== '<<') this.#readPair(path, key.toLowerCase(), pair, origin);
  }

  #readPair(section: string, key: string, pair: Pair<Node, Node | null>, origin: KeyOrigin): void {
    const value = this.#resolveAlias(pair.value);
    const path = section === '' ? key : `${section}.${key}`;
    const line = this.#lines.linePos(pair.key.range?.[0] ?? 0).line;
    if (sections.has(path)) {
      if (isMap(value)) {
        this.#readSection(path, value as Section, origin);
      } else if (this.#text(path, line, value) !== '') {
        throw this.#error(line, `${path} is a section: indent its keys below it`);
      }
      return;
    }
    const flag = findFlag(flagsByKey.get(path) ?? `${sections.get(section) ?? ''}${key}`);
    if (flag === undefined || flag.name === 'config-file') {
      const suggestion = nearestName(key, section === '' ? [...flagNames, ...sections.keys()] : flagNames);
      const hint = suggestion === undefined ? '' : ` (did you mean ${suggestion}?)`;
      this.#warnings.push(`line ${line} of ${this.#path}: ${path} is not a flag and is ignored${hint}`);
      // A top-level key may exist only to define an anchor.
      const definesAnchor = section === '' && pair.value?.anchor !== undefined;
      if (isSet(value) && !definesAnchor) this.#ignored.push({ path, line });
      return;
    }
    const text = this.#text(path, line, value);
    const before = this.#values.get(flag.name);
    if (before?.origin === 'direct') {
      this.#warnings.push(
        `${this.#path} has ${flag.name} in line ${before.line} and in line ${line}; the latter applies`,
      );
    }
    const items = isSeq(value) ? value.items.map((item) => this.#text(path, line, item as Node)) : undefined;
    // An empty value unsets the flag. That would turn an allow list of only empty names into no restriction, so such a
    // list is kept, and rejected later.
    const isAllowList = flag.name.includes('-allowed-') && items !== undefined && items.length > 0;
    if (text === '' && !isAllowList) this.#values.delete(flag.name);
    else {
      const source = `--${flag.name} (from line ${line} of ${this.#path})`;
      this.#values.set(flag.name, { text: flagText(flag, text), items, source, line, origin });
    }
  }

  #rejectCycles(): void {
    visit(this.#document, {
      Alias: (_, alias, ancestors) => {
        const target = alias.resolve(this.#document);
        if (target === undefined || !ancestors.includes(target)) return;
        const { line } = this.#lines.linePos(alias.range?.[0] ?? 0);
        throw this.#error(line, `*${alias.source} refers to a value that contains it; remove the alias`);
      },
    });
  }

  #resolveAlias(node: Node | null | undefined): Node | null | undefined {
    return isAlias(node) ? node.resolve(this.#document) : node;
  }

  /** A list becomes its items joined by commas. */
  #text(key: string, line: number, nodeOrAlias: Node | null | undefined): string {
    const node = this.#resolveAlias(nodeOrAlias);
    if (node === null || node === undefined) return '';
    if (isSeq(node)) return node.items.map((item) => this.#text(key, line, item as Node)).join(',');
    if (!isScalar(node)) throw this.#error(line, `${key} has nested keys, but is not a section`);
    const text = String(node.value).trim();
    return node.type === 'PLAIN' && /^(~|null|Null|NULL)$/.test(text) ? '' : text;
  }

  #error(line: number, message: string): ConfigError {
    return new ConfigError('config-file', `line ${line} of ${this.#path}: ${message}`);
  }
}

/** False for an empty value, and for null, false, no and off. */
function isSet(node: Node | null | undefined): boolean {
  if (isSeq(node) || isMap(node)) return node.items.length > 0;
  return isScalar(node) && !/^(|~|null|false|no?|off)$/i.test(String(node.value));
}

/** Converts a YAML value to its command-line form. */
function flagText({ kind, defaultValue }: MemberFlag, text: string): string {
  if (kind === 'duration' && /^\d+$/.test(text)) return `${text}ns`;
  // YAML's other words for true and false.
  if (kind === 'switch') return /^(y|yes|on)$/i.test(text) ? 'true' : /^(n|no|off)$/i.test(text) ? 'false' : text;
  // Whole numbers may be written as 1e9 or 100.0.
  const isNumber = /^\d+$/.test(defaultValue) && /^\d+(\.\d+)?(e\+?\d+)?$/i.test(text);
  return isNumber && Number.isSafeInteger(Number(text)) && !/^\d+$/.test(text) ? String(Number(text)) : text;
}
