/** Makes an OpenTelemetry span of each lock, term, job and partition in this process. Import it once. */
import { subscribe, tracingChannel } from 'node:diagnostics_channel';
import { type Attributes, context, type Span, SpanStatusCode, trace } from '@opentelemetry/api';
import type {
  ElectionTraceMessage,
  JobTraceMessage,
  LockTraceMessage,
  LockWaitMessage,
  PartitionTraceMessage,
  TraceMessage,
} from 'leasehold';

const tracer = trace.getTracer('leasehold');

function addSpans<Message extends TraceMessage>(name: string, describe: (message: Message) => Attributes): void {
  const open = new WeakMap<Message, { span: Span; scope: { dispose(): void } }>();
  tracingChannel<Message>(`leasehold:${name}`).subscribe({
    // The work starts between `start` and `end`, and keeps the span that is active then.
    start(message) {
      const span = tracer.startSpan(name);
      open.set(message, { span, scope: context.attach(trace.setSpan(context.active(), span)) });
    },
    end: (message) => open.get(message)?.scope.dispose(),
    error: (message) => open.get(message)?.span.setStatus({ code: SpanStatusCode.ERROR, message: `${message.error}` }),
    asyncStart: () => {},
    asyncEnd: (message) => open.get(message)?.span.setAttributes(describe(message)).end(),
  });
}

addSpans<LockTraceMessage>('lock', ({ names, kind, tokens }) => ({
  'leasehold.names': [...names],
  'leasehold.kind': kind,
  'leasehold.tokens': tokens?.map(String),
}));
addSpans<ElectionTraceMessage>('election', ({ name, token, loss }) => ({
  'leasehold.name': name,
  'leasehold.token': String(token),
  'leasehold.loss': loss?.message,
}));
addSpans<JobTraceMessage>('job', ({ name, occurrence, attempt }) => ({
  'leasehold.name': name,
  'leasehold.occurrence': occurrence,
  'leasehold.attempt': attempt,
}));
addSpans<PartitionTraceMessage>('partition', ({ name, partition }) => ({
  'leasehold.name': name,
  'leasehold.partition': partition,
}));

// Separates the wait from the work in the span of a lock.
subscribe('leasehold:lock:wait', (message) => {
  const { name, outcome } = message as LockWaitMessage;
  trace.getActiveSpan()?.addEvent(outcome, { 'leasehold.name': name });
});
