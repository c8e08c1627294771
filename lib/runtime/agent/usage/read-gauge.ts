/** Scrapes the Prometheus gauge that `autoscale.metric` names from one task over HTTP. Runs on the task's node. */
import { once } from 'node:events'
import type { IncomingMessage } from 'node:http'
import { messageOf } from '../../../base/errors.js'
import type { TaskMetrics } from '../../../model/tasks/usage.js'
import type { GaugeSource } from '../../../model/traffic/catalog.js'
import { hasOwnAddress } from '../../../model/traffic/port.js'
import { faultLengthMax } from '../../../protocol/contract/peers/usage-rows.js'
import { addressOf, type ProbeTarget } from '../health-probe.js'
import { gaugeIn } from './gauge-text.js'

/** Shorter than the interval between two readings. */
const responseTimeoutMs = 1_500
/** About 10,000 series. The node holds the responses of many tasks at once. */
const responseBytesMax = 1024 * 1024

/** Never rejects. */
export async function readGauge(source: GaugeSource, target: ProbeTarget): Promise<Pick<TaskMetrics, 'metric' | 'metricFault'>> {
  const signal = AbortSignal.timeout(responseTimeoutMs)
  const gauge = await fetchText(source, target, signal).then(
    (text) => gaugeIn(text, source.name),
    (error: unknown) => ({ fault: signal.aborted ? `no response within ${responseTimeoutMs} ms` : messageOf(error) }),
  )
  if ('value' in gauge) return { metric: gauge.value }
  return { metricFault: `gauge ${source.name} at ${source.path}: ${gauge.fault}`.slice(0, faultLengthMax) }
}

/** A redirect is not followed, because it could lead away from the task. */
async function fetchText({ path, port }: GaugeSource, target: ProbeTarget, signal: AbortSignal): Promise<string> {
  const { forwardedPorts } = target.unit
  // Such a container is reached at 127.0.0.1, where any other port belongs to the node.
  if (typeof port === 'number' && hasOwnAddress(target.spec) && forwardedPorts && forwardedPorts[`${port}/tcp`] === undefined)
    throw new Error(`this node reaches only declared ports; add port ${port} to the service's ports`)
  const { get } = await import('node:http')
  const headers = { 'user-agent': 'skein-usage', accept: 'text/plain; version=0.0.4' }
  const request = get({ ...addressOf(port, target), path, agent: false, headers, signal })
  request.on('error', () => {}) // destroying an unanswered request raises an error after the reading has ended
  try {
    const [response] = (await once(request, 'response', { signal })) as [IncomingMessage]
    if (response.statusCode !== 200) throw new Error(`the task returned status ${response.statusCode}`)
    let text = ''
    for await (const piece of response.setEncoding('latin1')) {
      text += piece
      if (text.length > responseBytesMax)
        throw new Error('the response is larger than 1 MiB; serve the gauge at a path of its own')
    }
    return text
  } finally {
    request.destroy()
  }
}
