/**
 * Looks up the messages of `proto/` by their unqualified names. Their descriptors are compiled in, so that neither a
 * member nor a bundled client reads proto files.
 */
import { protoFiles } from './generated/descriptors.ts';
import type { Messages } from './generated/messages.ts';

export type MessageName = keyof Messages;

/** A message in protobufjs's JSON format, with its qualified name. */
interface MessageDeclaration {
  readonly fullName: string;
  /** By camel-case name, in declared order. */
  readonly fields: Readonly<Record<string, FieldDeclaration>>;
  readonly oneofs?: Readonly<Record<string, { readonly oneof: string[] }>>;
}

interface FieldDeclaration {
  readonly id: number;
  readonly type: string;
  readonly rule?: 'repeated';
  /** The declared name, if it is not in camel case. */
  readonly protoName?: string;
}

export const declarations: Readonly<Record<MessageName, MessageDeclaration>> = indexMessages();

/** The message that a field holds; undefined for a scalar or an enum. */
export function messageOf({ type }: FieldDeclaration): MessageName | undefined {
  const name = type.slice(type.lastIndexOf('.') + 1);
  return name in declarations ? (name as MessageName) : undefined;
}

function indexMessages(): Record<MessageName, MessageDeclaration> {
  const index: Record<string, object> = {};
  for (const { packageName, nested } of protoFiles) {
    for (const [name, json] of Object.entries(nested)) {
      // Reflection v1alpha repeats the messages of v1, which comes first.
      if ('fields' in json) index[name] ??= { fullName: `${packageName}.${name}`, ...json };
    }
  }
  return index as Record<MessageName, MessageDeclaration>;
}
