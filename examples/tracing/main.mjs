// Creates an OpenTelemetry span for each add and each attempt of a job, and prints the spans with their parents.
import { tracingChannel } from 'node:diagnostics_channel'
import { context, propagation, ROOT_CONTEXT, SpanKind, SpanStatusCode, trace } from '@opentelemetry/api'
import { AsyncLocalStorageContextManager } from '@opentelemetry/context-async-hooks'
import { W3CTraceContextPropagator } from '@opentelemetry/core'
import { InMemorySpanExporter, SimpleSpanProcessor, TracerProvider } from '@opentelemetry/sdk-trace'
import { createPeer } from 'skein'
import { createQueue } from 'skein/queue'

// Use your own provider and exporter. The NodeSDK takes the manager as `contextManager`.
const exporter = new InMemorySpanExporter()
const contexts = new AsyncLocalStorageContextManager()
context.setGlobalContextManager(contexts)
propagation.setGlobalPropagator(new W3CTraceContextPropagator())
trace.setGlobalTracerProvider(new TracerProvider({ spanProcessors: [new SimpleSpanProcessor({ exporter })] }))
const tracer = trace.getTracer('app')

function traceChannel(channel, operation, kind, parentOf) {
  const open = new WeakMap()
  tracingChannel(channel).subscribe({
    start(call) {
      const parent = parentOf(call)
      const attributes = {
        'messaging.system': 'skein',
        'messaging.destination.name': call.queue,
        'messaging.message.id': call.id,
      }
      const span = tracer.startSpan(`${operation} ${call.queue}`, { kind, attributes }, parent)
      open.set(call, { span, scope: contexts.attach(trace.setSpan(parent, span)) })
    },
    end: (call) => open.get(call)?.scope.dispose(),
    error: (call) => open.get(call)?.span.setStatus({ code: SpanStatusCode.ERROR, message: String(call.error) }),
    asyncEnd: (call) => open.get(call)?.span.end(),
  })
}
traceChannel('skein.queue.add', 'send', SpanKind.PRODUCER, () => context.active())
traceChannel('skein.queue.attempt', 'process', SpanKind.CONSUMER, ({ data }) =>
  propagation.extract(ROOT_CONTEXT, data?.trace ?? {}),
)

function withTrace(data) {
  const carrier = {}
  propagation.inject(context.active(), carrier)
  return { ...data, trace: carrier }
}

const peer = await createPeer()
const mail = createQueue(peer, 'mail', { backoffMs: 0 })
mail.work(async ({ attempt }) => {
  if (attempt === 1) throw new Error('try again')
  await peer.kv.get('template')
  tracer.startSpan('smtp').end()
})
await tracer.startActiveSpan('request', async (span) => {
  const job = await mail.add(withTrace({ to: 'user@example.com' }))
  await job.result()
  span.end()
})
await peer.stop()

const spans = exporter.getFinishedSpans()
const parentOf = (span) => spans.find((each) => each.spanContext().spanId === span.parentSpanContext?.spanId)?.name
const lines = spans.map((span) => `${span.name} in ${parentOf(span) ?? 'no span'}: ${span.status.message ?? 'ok'}`)
console.log(lines.sort().join('\n'))
