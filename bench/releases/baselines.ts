/**
 * The best earlier release for each row of bench/releases.ts, by part. Comparing with the last release alone would let small losses
 * add up. When a release beats a row's baseline, it becomes the baseline.
 */
import type { EarlierRelease } from '../../test/support/earlier-releases.js'

export interface Baseline {
  readonly release: EarlierRelease
  /** Set for a row that is already worse. It may not get worse than this ratio, and the ratio is never raised. */
  readonly behind?: { readonly ratio: number; readonly cause: string }
}

type Part = 'start' | 'proxy-start' | 'demo' | 'idle' | 'calls' | 'route' | 'tunnel' | 'proxy' | 'tasks' | 'dashboard'

const moreCode = 'A peer loads several times the code of 0.1.0, for containers, traffic, data and the features for apps.'
const longerPath = 'Each call passes more checks and layers than in 0.4.0. The loss is not traced to one change.'

const behind = (release: EarlierRelease, ratio: number, cause: string): Baseline => ({ release, behind: { ratio, cause } })

export const baselines: Readonly<Record<Part, Readonly<Record<string, Baseline>>>> = {
  start: {
    'import alone, CPU ms': behind('0.1.0', 1.55, "The import includes the Docker driver and every feature's client."),
    'import and createPeer, ms': behind('0.1.0', 2.25, moreCode),
    'import and createPeer, CPU ms': behind('0.1.0', 2.15, moreCode),
    "a peer's heap after createPeer, MB": behind('0.1.0', 1.95, moreCode),
  },
  'proxy-start': {
    "a proxy's start, CPU ms": behind('0.4.0', 1.65, 'It loads all its code at its start, so that it can outlive an upgrade.'),
    'an idle proxy with one port, resident MB': { release: '0.4.0' },
  },
  demo: {
    'the demo, until its replicas run, ms': behind('0.1.0', 1.8, `${moreCode} Each of the five also starts a proxy.`),
  },
  idle: {
    'an idle leader, resident MB': behind('0.1.0', 1.25, moreCode),
    'an idle leader, % of a core': { release: '0.4.0' },
    'an idle worker, resident MB': { release: '0.1.0' },
    'an idle worker, % of a core': { release: '0.4.0' },
  },
  calls: {
    'kv.put over connect(), 64 clients, a second': { release: '0.9.0' },
    'kv.put over connect(), 16 clients, a second': { release: '0.9.0' },
    'kv.put over connect(), 1 client, a second': behind('0.4.0', 0.8, longerPath),
    'kv.get over connect(), 16 clients, a second': behind('0.4.0', 0.82, longerPath),
    'a lock acquired and released, ms': behind('0.4.0', 1.25, longerPath),
    'jobs a second': behind('0.7.0', 0.8, 'Lost in 0.8.0, which gave jobs progress, events and tracing.'),
    'skein service ls, ms': behind('0.1.0', 1.45, 'A command loads all other commands, and the whole client.'),
  },
  route: { 'requests by route, a second': { release: '0.9.0' } },
  tunnel: {
    'one stream at 20 ms, Mbit/s': { release: '0.9.0' },
    'ping-pong during a transfer at 20 ms and 100 Mbit/s, ms': behind('0.8.0', 1.27, 'Streams have larger windows since 0.9.0.'),
  },
  proxy: {
    'an idle proxy, resident MB': behind('0.4.0', 1.8, 'Routes load undici, and the heap begins larger. The rest is not traced.'),
    'a proxy under HTTP load, resident MB': { release: '0.4.0' },
    'a proxy during an HTTP download, resident MB': { release: '0.4.0' },
  },
  tasks: {
    '100,000 tasks run, s': behind('0.6.0', 1.5, 'Workers spend more CPU time on each task. It is not traced to one change.'),
    "a manager's memory for each task, bytes": { release: '0.7.0' },
  },
  dashboard: { "the dashboard's overview of 1,000 services, ms": { release: '0.9.0' } },
}
