/** The fields of commands about members: publish, alarm, changeMember. As `codec-tuple.ts`, which has all others. */
import { memberActions } from '../store/member-change.ts';
import type { Fields } from './codec-fields.ts';
import type { Alarm, AlarmKind, ChangeMember, Publish } from './command.ts';
import { type Tuple, text, uint64 } from './msgpack.ts';

/** Indexes are numbers on disk and wire: only ever add at the end. */
const alarmActions = ['activate', 'deactivate'] as const;
const alarmKinds: readonly AlarmKind[] = ['noSpace', 'corrupt'];

export function memberFields(command: Publish | Alarm | ChangeMember): Tuple {
  const member = uint64(command.member);
  switch (command.type) {
    case 'publish':
      return [member, text(command.name), command.clientUrls.map(text)];
    case 'alarm':
      return [alarmActions.indexOf(command.action), member, alarmKinds.indexOf(command.kind)];
    case 'changeMember':
      return [memberActions.indexOf(command.action), member, command.peerUrls.map(text)];
  }
}

export function readPublish(fields: Fields): Publish {
  return { type: 'publish', member: fields.uint64(), name: fields.text(), clientUrls: readTexts(fields.inner()) };
}

export function readAlarm(fields: Fields): Alarm {
  const [action, member] = [fields.choice(alarmActions), fields.uint64()];
  return { type: 'alarm', action, member, kind: fields.choice(alarmKinds) };
}

export function readChangeMember(fields: Fields): ChangeMember {
  const [action, member] = [fields.choice(memberActions), fields.uint64()];
  return { type: 'changeMember', action, member, peerUrls: readTexts(fields.inner()) };
}

/** Reads a tuple of texts. Raises `MalformedCommand`. */
export function readTexts(fields: Fields): string[] {
  return fields.rest((each) => each.text());
}
