/** Three requests contend for a lock, run a job and lead an election. The variables `OTEL_…` say where spans go. */
import { trace } from '@opentelemetry/api';
import { GrpcInstrumentation } from '@opentelemetry/instrumentation-grpc';
import { NodeSDK } from '@opentelemetry/sdk-node';
import './spans.ts';

const sdk = new NodeSDK({ instrumentations: [new GrpcInstrumentation()] });
sdk.start();
// The instrumentation must be in place before gRPC is loaded.
const { Client } = await import('leasehold');
const client = new Client({ endpoints: (process.env['ENDPOINTS'] ?? '127.0.0.1:2379').split(',') });

function inSpan<T>(name: string, work: () => Promise<T>): Promise<T> {
  return trace.getTracer('example').startActiveSpan(name, (span) => work().finally(() => span.end()));
}

async function handle(request: string): Promise<void> {
  await client.lock('invoice/42', () => inSpan('pay', () => client.put('paid/42', request)));
  await client.once('receipt', { occurrence: `${request}-${Date.now()}` }, () => inSpan('send', async () => {}));
  const stop = new AbortController();
  await client
    .election('auditor')
    .lead(request, { signal: stop.signal }, () => inSpan('audit', async () => stop.abort()));
}

await Promise.all(['a', 'b', 'c'].map((request) => inSpan(`request ${request}`, () => handle(request))));
await client.close();
await sdk.shutdown();
