/** Writes the reference of the Node.js API, one page per topic, from the declarations that TypeDoc reads. */
import {
  Application,
  type Comment,
  type CommentDisplayPart,
  DeclarationReflection,
  type Reflection,
  ReflectionKind,
  type SignatureReflection,
  type SomeType,
  type TypeParameterReflection,
} from 'typedoc';
import { root } from '../steps.ts';
import { internalNames, type Topic, topicOfDeclaration, topicOfMethod, topics } from './client-topics.ts';
import { code, codeBlock, paragraphs, table } from './markdown.ts';

/** An export, or a method of `Client`. */
interface Entry {
  readonly heading: string;
  readonly declaration: DeclarationReflection;
  readonly topic: Topic;
}

/** Returns the text of each page by its file name. Throws on a warning, such as a public type that is not exported. */
export async function clientPages(): Promise<ReadonlyMap<string, string>> {
  const entries = await readEntries();
  const index = table(
    ['Topic', 'Import from', 'Methods of `Client`'],
    topics.map((topic) => {
      const methods = entries.filter((entry) => entry.topic === topic && isMethod(entry.declaration));
      const names = methods.map(({ declaration }) => code(declaration.name));
      return [`[${topic.title}](${topic.page}.md)`, code(topic.module), names.join(', ')];
    }),
  );
  return new Map([
    ['README.md', `# Node.js API\n\n${index}\n`],
    ...topics.map((topic): [string, string] => [`${topic.page}.md`, new Page(topic, entries).text()]),
  ]);
}

async function readEntries(): Promise<readonly Entry[]> {
  const app = await Application.bootstrap({ options: root, tsconfig: root });
  const project = await app.convert();
  if (project !== undefined) app.validate(project);
  if (project === undefined || app.logger.hasErrors() || app.logger.hasWarnings()) {
    throw new Error('TypeDoc could not read the API; correct the problems that it has printed');
  }
  const exported = (project.children ?? []).flatMap((module) =>
    (module.children ?? [])
      .filter(({ name, kind }) => kind !== ReflectionKind.Reference && !internalNames.has(name))
      .map((declaration): Entry => {
        const source = project.getSymbolIdFromReflection(declaration)?.packagePath ?? '';
        return { heading: declaration.name, declaration, topic: topicOfDeclaration(module.name, source) };
      }),
  );
  const client = exported.find(({ heading }) => heading === 'Client');
  if (client === undefined) throw new Error('TypeDoc found no class Client');
  const methods = membersOf(client.declaration)
    .filter((member) => isMethod(member) && !isBareDisposal(member))
    .map((declaration) => ({
      heading: `client.${declaration.name}`,
      declaration,
      topic: topicOfMethod(declaration.name),
    }));
  const others = exported.filter((entry) => entry !== client).sort((a, b) => a.heading.localeCompare(b.heading, 'en'));
  return [client, ...methods, ...others];
}

class Page {
  readonly #topic: Topic;
  readonly #entries: readonly Entry[];

  constructor(topic: Topic, entries: readonly Entry[]) {
    this.#topic = topic;
    this.#entries = entries;
  }

  text(): string {
    const { title, module, guide } = this.#topic;
    const intro = `Part of the [API](README.md) of ${code(module)}. Start with the [guide](../../develop/${guide}).`;
    const entries = this.#entries.filter(({ topic }) => topic === this.#topic);
    const isModulesFirstPage = topics.find((topic) => topic.module === module) === this.#topic;
    const summary = isModulesFirstPage ? this.#comment(entries[0]?.declaration.parent?.comment) : '';
    return `${paragraphs(`# ${title}`, intro, summary, ...entries.map((entry) => this.#section(entry)))}\n`;
  }

  #section({ heading, declaration }: Entry): string {
    if (declaration.signatures !== undefined) return paragraphs(`## ${heading}`, this.#calls(declaration));
    const { name, type, typeParameters, comment } = declaration;
    const generics = formatTypeParameters(typeParameters);
    const members = membersOf(declaration);
    const calls = members.filter(({ signatures }) => signatures !== undefined);
    const parents = this.#parentsOf(declaration);
    // TypeDoc gives a type without a comment that of its parent.
    const isInherited = parents.some((parent) => this.#comment(parent.comment) === this.#comment(comment));
    return paragraphs(
      `## ${heading}`,
      isInherited ? '' : this.#comment(comment),
      type === undefined ? '' : this.#declarations([`type ${name}${generics} = ${formatType(type)}`], name),
      type === undefined && generics !== '' ? `Generic: ${code(name + generics)}.` : '',
      parents.length === 0 ? '' : `Also has the members of ${parents.map(({ name }) => this.#link(name)).join(', ')}.`,
      members.some(isBareDisposal) ? 'Works with `await using`.' : '',
      this.#properties([...members.filter((member) => !calls.includes(member)), ...documentedFieldsOf(type)]),
      ...calls
        .filter((call) => !isBareDisposal(call) && !this.#entries.some((entry) => entry.declaration === call))
        .map((call) => paragraphs(`### ${isMethod(call) ? `${name}.${call.name}` : `new ${name}`}`, this.#calls(call))),
    );
  }

  #parentsOf(declaration: DeclarationReflection): readonly DeclarationReflection[] {
    return parentsOf(declaration).filter((parent) => this.#entries.some((entry) => entry.declaration === parent));
  }

  /** Overloads with the same comment, or none, share a block. */
  #calls({ signatures = [], parent }: DeclarationReflection): string {
    let comment = '';
    const groups = Map.groupBy(signatures, (signature) => {
      comment = this.#comment(signature.comment) || comment;
      return comment;
    });
    const blocks = [...groups].map(([text, overloads]) =>
      paragraphs(
        this.#declarations(overloads.map(formatSignature), parent?.name),
        text,
        this.#properties(
          (overloads[0]?.parameters ?? []).flatMap((each) => (each.comment ? [each] : documentedFieldsOf(each.type))),
        ),
      ),
    );
    return paragraphs(...blocks);
  }

  /** A code block cannot have links, so those to its types follow it. */
  #declarations(lines: readonly string[], ownName?: string): string {
    const text = lines.join('\n');
    const names = [...new Set(text.match(/\b[A-Z]\w+/g))].filter((name) => name !== ownName && this.#targetOf(name));
    const links = names.length === 0 ? '' : `Types: ${names.map((name) => this.#link(name)).join(', ')}.`;
    return paragraphs(codeBlock('ts', text), links);
  }

  #properties(properties: readonly Property[]): string {
    const rows = properties.map(({ name, flags, type, comment, getSignature }) => [
      code(flags.isOptional ? `${name}?` : name),
      this.#linkTypes(formatType(getSignature?.type ?? type, flags.isOptional)),
      this.#comment(getSignature?.comment ?? comment),
    ]);
    return table(['Property', 'Type', 'Description'], rows);
  }

  #linkTypes(type: string): string {
    return type
      .replace(/[<[*]/g, '\\$&')
      .replace(/(?<!")\b[A-Z]\w+/g, (name) => (this.#targetOf(name) === undefined ? name : this.#link(name)));
  }

  #comment(comment: Comment | undefined): string {
    if (comment === undefined) return '';
    const format = (parts: readonly CommentDisplayPart[]): string =>
      parts.map((part) => (part.kind === 'inline-tag' ? this.#link(part.text) : part.text)).join('');
    const tags = comment.blockTags.map(({ tag, content }) =>
      tag === '@example' ? format(content) : `${tag.slice(1, 2).toUpperCase()}${tag.slice(2)}: ${format(content)}`,
    );
    return paragraphs(format(comment.summary), ...tags);
  }

  #link(name: string): string {
    const target = this.#targetOf(name);
    return target === undefined ? code(name) : `[${name}](${target})`;
  }

  /** Two modules can export the same name, so this page's own comes first. */
  #targetOf(name: string): string | undefined {
    const named = this.#entries.filter(({ heading }) => heading === name);
    const anchor = `#${name.toLowerCase()}`;
    if (named.some(({ topic }) => topic === this.#topic)) return anchor;
    return named[0] === undefined ? undefined : `${named[0].topic.page}.md${anchor}`;
  }
}

type Property = Pick<DeclarationReflection, 'name' | 'flags' | 'type' | 'comment' | 'getSignature'>;

const isMethod = ({ kind }: Reflection): boolean => kind === ReflectionKind.Method;

const isBareDisposal = ({ name, signatures }: DeclarationReflection): boolean =>
  name === '[asyncDispose]' && signatures?.[0]?.comment === undefined;

/** The types that TypeDoc has read and whose members it has all, even if it replaces some through `Omit`. */
function parentsOf({ extendedTypes = [], children = [] }: DeclarationReflection): readonly DeclarationReflection[] {
  const isShared = ({ name, kind }: Reflection): boolean =>
    kind === ReflectionKind.Constructor || children.some((child) => child.name === name);
  return extendedTypes
    .map((type) => (type.type === 'reference' && type.name === 'Omit' ? type.typeArguments?.[0] : type))
    .map((type) => (type?.type === 'reference' ? type.reflection : undefined))
    .filter((parent) => parent instanceof DeclarationReflection)
    .filter(({ children = [] }) => children.every(isShared));
}

/** Without those that a parent's section has. */
function membersOf(declaration: DeclarationReflection): readonly DeclarationReflection[] {
  const inherited = parentsOf(declaration).flatMap(({ children = [] }) => children.map(({ name }) => name));
  return (declaration.children ?? []).filter(({ name, flags }) => !(flags.isInherited && inherited.includes(name)));
}

/** The fields with a comment in the object literals of a type. */
function documentedFieldsOf(type: SomeType | undefined): readonly Property[] {
  if (type?.type === 'union' || type?.type === 'intersection') return type.types.flatMap(documentedFieldsOf);
  return type?.type === 'reflection' ? (type.declaration.children ?? []).filter(({ comment }) => comment) : [];
}

function formatSignature({ name, kind, typeParameters, parameters = [], type }: SignatureReflection): string {
  const list = parameters.map(({ name, flags, type, defaultValue }) => {
    const isOptional = flags.isOptional || defaultValue !== undefined;
    // TypeDoc has no name for a destructured parameter. In the public API, these are always options.
    const label = `${flags.isRest ? '...' : ''}${name.replace('__namedParameters', 'options')}`;
    return `${label}${isOptional ? '?' : ''}: ${formatType(type, isOptional)}`;
  });
  const call = `${formatTypeParameters(typeParameters)}(${list.join(', ')})`;
  if (kind === ReflectionKind.ConstructorSignature) return `new ${name}${call}`;
  return `${name}${call}: ${formatType(type)}`;
}

function formatTypeParameters(parameters: readonly TypeParameterReflection[] = []): string {
  const list = parameters.map(
    (each) =>
      `${each.name}${each.type ? ` extends ${formatType(each.type)}` : ''}${each.default ? ` = ${formatType(each.default)}` : ''}`,
  );
  return list.length === 0 ? '' : `<${list.join(', ')}>`;
}

function formatType(type: SomeType | undefined, isOptional = false): string {
  const text = String(type).replaceAll('<ArrayBufferLike>', '');
  return isOptional ? text.replace(/ \| undefined$/, '') : text;
}
