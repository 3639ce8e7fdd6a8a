/** Types of the administrative messages, derived from their schema strings. Those in `messages.ts` are written by hand. */
import type { Event, Member, NewLease, RangeResponse, ResponseHeader, TxnRequest } from './messages.ts';
import type { operatorSchema } from './operator-schema.ts';

type Table = typeof operatorSchema;

/** The type of each kind of field. */
interface Kinds {
  bytes: Uint8Array;
  string: string;
  bool: boolean;
  int32: number;
  uint32: number;
  int64: bigint;
  uint64: bigint;
  ResponseHeader: ResponseHeader | null | undefined;
  RangeResponse: RangeResponse | null | undefined;
  Member: Member | null | undefined;
  Event: Event | null | undefined;
  TxnRequest: TxnRequest | null | undefined;
  NewLease: NewLease | null | undefined;
  Permission: Fields<Table['Permission']> | null | undefined;
  AlarmMember: Fields<Table['AlarmMember']> | null | undefined;
  UserAddOptions: Fields<Table['UserAddOptions']> | null | undefined;
  MemberLook: Fields<Table['MemberLook']> | null | undefined;
  MemberReport: Fields<Table['MemberReport']> | null | undefined;
  Totals: Fields<Table['Totals']> | null | undefined;
  ClientLoad: Fields<Table['ClientLoad']> | null | undefined;
  Problem: Fields<Table['Problem']> | null | undefined;
  RoundTrip: Fields<Table['RoundTrip']> | null | undefined;
  LogLine: Fields<Table['LogLine']> | null | undefined;
  SoonLease: Fields<Table['SoonLease']> | null | undefined;
  LeaseLife: Fields<Table['LeaseLife']> | null | undefined;
  LeaseEnd: Fields<Table['LeaseEnd']> | null | undefined;
  LeaseRenewals: Fields<Table['LeaseRenewals']> | null | undefined;
  Incident: Fields<Table['Incident']> | null | undefined;
}

type Value<Kind extends string> = Kind extends `*${infer Item extends keyof Kinds & string}`
  ? readonly NonNullable<Kinds[Item]>[]
  : Kind extends keyof Kinds
    ? Kinds[Kind]
    : never;

type Field<Text extends string> = Text extends `${infer Name}=${number}:${infer Kind}`
  ? { readonly [Label in Name]: Value<Kind> }
  : unknown;

type Fields<Text extends string> = Text extends `${infer First} ${infer Rest}`
  ? Field<First> & Fields<Rest>
  : Field<Text>;

/** An empty schema row is a message without fields. */
type Shape<Text extends string> = Text extends '' ? Readonly<Record<never, never>> : Fields<Text>;

export type OperatorMessages = { readonly [Name in keyof Table]: Shape<Table[Name]> };
