// Builds what is stale, and runs one benchmark: `npm run bench -- NAME [flags]` runs bench/NAME.ts with those flags.
import { spawnSync } from 'node:child_process'
import { constants } from 'node:os'
import { dirname, join } from 'node:path'

const benchmarks = {
  apps: { about: 'the failover, overload, job flows and memory of an app, and its puts compared with etcd' },
  autoscale: { about: 'how fast a service scales up, and wakes from zero' },
  chaos: { about: 'linearizability and recovery of five real managers under faults', buildFlags: [] },
  containers: { about: 'starting and moving containers, compared with Docker Swarm' },
  demo: { about: "the demo's start and failover, and the size of an installation" },
  'docker-api': { about: "the cost of Docker's clients on a manager" },
  growth: { about: 'a manager with 250,000 keys, and with 100,000 replicas' },
  kubernetes: { about: "the Kubernetes driver's pods, compared with a Deployment" },
  'many-tasks': { about: 'up to 500,000 tasks on 100 workers' },
  namespaces: { about: 'the cost of a call among 1,000 namespaces and 10,000 access keys' },
  overlay: { about: 'failure detection and gossip, compared with memberlist', nodeFlags: ['--max-old-space-size=16000'] },
  raft: { about: 'Raft alone, compared with etcd' },
  reach: { about: 'HTTP routes, published ports and DNS, compared with Caddy and HAProxy' },
  releases: { about: 'this build, compared with the best earlier release of each row' },
  routed: { about: 'the throughput of a routed network, compared with plain WireGuard' },
  scheduler: { about: 'placing and updating up to 100,000 tasks' },
  servers: { about: 'the duration of `skein server add`' },
  'small-machines': { about: 'managers with a sixteenth of a core, compared with etcd' },
  soak: { about: 'whether three managers leak memory or files under churn' },
  survey: { about: 'every call of an app, compared with its usual Redis library' },
  travel: { about: 'distributing images, moving volumes and making backups' },
  tunnel: { about: "the tunnel's multiplexer, compared with node:http2" },
  usage: { about: 'the cost of measuring the resource usage of 100 tasks' },
}

const root = dirname(import.meta.dirname)
const [name, ...flags] = process.argv.slice(2)
const lines = Object.entries(benchmarks).map(([each, { about }]) => `  ${each.padEnd(16)}${about}`)
const usage = `usage: npm run bench -- NAME [flags]\n\n${lines.join('\n')}`

if (name === undefined || name === '--help') console.log(usage)
else if (!Object.hasOwn(benchmarks, name)) {
  console.error(`There is no benchmark called ${name}.\n${usage}`)
  process.exitCode = 2
} else {
  const { buildFlags = ['--test-deps'], nodeFlags = [] } = benchmarks[name]
  // Ctrl-C reaches the benchmark too. Waiting for it keeps the prompt from returning while it still cleans up.
  process.on('SIGINT', () => {})
  run(join(root, 'scripts', 'build.mjs'), '--if-stale', ...buildFlags)
  run(...nodeFlags, join(root, 'dist', 'bench', `${name}.js`), ...flags)
}

function run(...args) {
  const { status, signal } = spawnSync(process.execPath, args, { stdio: 'inherit' })
  if (status !== 0) process.exit(status ?? 128 + constants.signals[signal])
}
