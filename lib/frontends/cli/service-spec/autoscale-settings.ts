/**
 * The `--autoscale-*` flags of `skein service create` and `update`. `skein service autoscale` has the same flags without the
 * prefix.
 *
 * Each entry gives the flag, its path under `autoscale` in the spec, and its help text. `fallback` is the default as the help
 * shows it. `none` lists the values that unset the setting in an update, which then removes the whole path in `removes`, if there
 * is one.
 */
import { InvalidArgumentError } from 'commander'
import { asCount, asDuration, asOptionalText, type ValueSetting, value } from './setting.js'

export const autoscalePrefix = 'autoscale-'

function numberOf(form: RegExp, expected: string): (text: string) => number {
  return (text) => {
    if (form.test(text)) return Number.parseFloat(text)
    throw new InvalidArgumentError(`Expected ${expected}.`)
  }
}

const asAmount = { parse: numberOf(/^\d{1,15}(?:\.\d{1,9})?$/, 'a number, such as 20'), show: String }
const asPercent = {
  parse: numberOf(/^\d{1,9}(?:\.\d{1,9})?%?$/, 'a percentage, such as 70'),
  show: (percent: unknown) => `${percent}%`,
  none: ['0', ''],
}

export const autoscaleSettings: readonly ValueSetting[] = [
  value('min <n>', 'min', 'minimum number of replicas; 0 lets an idle service scale to zero', { ...asCount, fallback: '1' }),
  value('max <n>', 'max', 'maximum number of replicas', { ...asCount, none: [''], removes: 'autoscale' }),
  value('rps <n>', 'requestsPerSecond', 'target requests per second per replica', { ...asAmount, none: ['0', ''] }),
  value('cpu <percent>', 'cpu', 'target CPU usage per replica, as a percentage of its reservation', asPercent),
  value('memory <percent>', 'memory', 'target memory usage per replica, as a percentage of its reservation', asPercent),
  value('queue <name>', 'queue.name', 'job queue to scale on', { ...asOptionalText, removes: 'autoscale.queue' }),
  value('queue-target <n>', 'queue.target', 'target number of waiting and active jobs per replica', {
    ...asAmount,
    fallback: '10',
  }),
  value('metric <name>', 'metric.name', 'Prometheus gauge to scale on, read from each task', {
    ...asOptionalText,
    removes: 'autoscale.metric',
  }),
  value('metric-target <n>', 'metric.target', 'target gauge value per replica', asAmount),
  value('metric-path <path>', 'metric.path', 'HTTP path at which tasks serve the gauge', {
    ...asOptionalText,
    fallback: '/metrics',
  }),
  value('metric-port <port>', 'metric.port', 'port number or name for the gauge, if not the first port', {
    ...asOptionalText,
    parse: (text) => (/^\d+$/.test(text) ? Number(text) : text),
  }),
  value('down-after <duration>', 'downAfterMs', 'how long the load must stay low before scaling down', {
    ...asDuration,
    fallback: '5m',
  }),
  value('wake-timeout <duration>', 'wakeTimeoutMs', 'how long a request waits for a service to scale up from zero', {
    ...asDuration,
    fallback: '1m',
  }),
].map((setting) => ({ ...setting, flag: autoscalePrefix + setting.flag, path: ['autoscale', ...setting.path] }))
