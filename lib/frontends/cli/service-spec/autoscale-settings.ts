/** The settings of `autoscale`. `skein service autoscale` has them without their prefix. */
import { InvalidArgumentError } from 'commander'
import { asCount, asDuration, asOptionalText, type ValueSetting, value } from './setting.js'

export const autoscalePrefix = 'autoscale-'

function numberOf(form: RegExp, expected: string): (text: string) => number {
  return (text) => {
    if (form.test(text)) return Number.parseFloat(text)
    throw new InvalidArgumentError(`Expected ${expected}.`)
  }
}

const asAmount = { parse: numberOf(/^\d{1,15}(?:\.\d{1,9})?$/, 'a number, as 20'), show: String }
const asPercent = {
  parse: numberOf(/^\d{1,9}(?:\.\d{1,9})?%?$/, 'a percentage, as 70'),
  show: (percent: unknown) => `${percent}%`,
  none: ['0', ''],
}

export const autoscaleSettings: readonly ValueSetting[] = [
  value('min <n>', 'min', 'the fewest replicas; with 0 an idle service sleeps', { ...asCount, fallback: '1' }),
  value('max <n>', 'max', 'the most replicas', { ...asCount, none: [''], removes: 'autoscale' }),
  value('rps <n>', 'requestsPerSecond', 'requests a second for each replica', { ...asAmount, none: ['0', ''] }),
  value('cpu <percent>', 'cpu', 'use of the reserved CPUs by each replica', asPercent),
  value('memory <percent>', 'memory', 'use of the reserved memory by each replica', asPercent),
  value('queue <name>', 'queue.name', 'a queue whose jobs the tasks run', { ...asOptionalText, removes: 'autoscale.queue' }),
  value('queue-target <n>', 'queue.target', 'its waiting and active jobs for each replica', { ...asAmount, fallback: '10' }),
  value('metric <name>', 'metric.name', 'a Prometheus gauge of each task', { ...asOptionalText, removes: 'autoscale.metric' }),
  value('metric-target <n>', 'metric.target', 'the value of that gauge for each replica', asAmount),
  value('metric-path <path>', 'metric.path', 'where a task serves the gauge', { ...asOptionalText, fallback: '/metrics' }),
  value('metric-port <port>', 'metric.port', 'its port by number or name, if not the first', {
    ...asOptionalText,
    parse: (text) => (/^\d+$/.test(text) ? Number(text) : text),
  }),
  value('down-after <duration>', 'downAfterMs', 'how long the load stays low before the service shrinks', {
    ...asDuration,
    fallback: '5m',
  }),
  value('wake-timeout <duration>', 'wakeTimeoutMs', 'how long a request waits for a sleeping service', {
    ...asDuration,
    fallback: '1m',
  }),
].map((setting) => ({ ...setting, flag: autoscalePrefix + setting.flag, path: ['autoscale', ...setting.path] }))
