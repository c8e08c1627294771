/**
 * Fixtures for testing routed networks, which connect containers on different hosts through WireGuard. Each host is a network
 * namespace with a real Docker engine and a skein peer. The first host is the manager.
 */
import { spawnSync } from 'node:child_process'
import { text } from 'node:stream/consumers'
import { type Cluster, connect, type ServiceSpec } from '../../../../lib/index.js'
import { type EngineOptions, enterLab, type TestEngine } from '../../../support/engine.js'
import { cliOf, runIn } from '../../../support/engine-cli.js'
import { type LabPeer, upInLab } from '../../../support/lab-peer.js'

export interface Host {
  readonly name: string
  readonly engine: TestEngine
  peer: LabPeer
  /** Starts the peer again. */
  up(): Promise<void>
  /** The output of a script in the host's network. */
  sh(script: string): Promise<string>
  /** The output of a script in the service's container on this host. */
  run(service: string, script: string): Promise<string>
}

/** Returns a reason to skip if WireGuard's tools or any of the given programs are not installed. */
export function missingPrograms(...more: readonly string[]): string | undefined {
  const missing = ['wg', 'wireguard-go', ...more].filter((name) => spawnSync('sh', ['-c', `command -v ${name}`]).status !== 0)
  return missing.length === 0 ? undefined : `not installed: ${missing.join(', ')}`
}

/** Skips the whole file if a program is missing. */
export async function enterRoutedLab(...more: readonly string[]) {
  const missing = missingPrograms(...more)
  if (missing === undefined) return await enterLab()
  console.log(`TAP version 14\nok 1 - routed networks # SKIP ${missing}\n1..1`)
  process.exit(0)
}

export async function startHost(name: string, join?: string, options?: EngineOptions): Promise<Host> {
  const engine = await (await enterLab()).addMachine().startEngine(options)
  await engine.importBusybox('busybox:latest', {
    files: { '/www/cgi-bin/who': '#!/bin/sh\necho; echo $(hostname) $REMOTE_ADDR\n' },
  })
  const host: Host = {
    name,
    engine,
    peer: await upInLab(engine, name, ['--keep-tasks', ...(join ? ['--join', join] : [])]),
    async up() {
      host.peer = await upInLab(engine, name, ['--keep-tasks'])
    },
    sh: async (script) => (await text(engine.machine.spawn('sh', ['-c', `exec 2>&1; ${script}`]).stdout!)).trim(),
    run: (service, script) => runIn(engine, service, script),
  }
  return host
}

export async function startPair(options?: EngineOptions) {
  const h1 = await startHost('h1', undefined, options)
  const { manager, worker } = h1.peer.invite!
  const h2 = await startHost('h2', worker, options)
  return { h1, h2, worker, cluster: await connect(manager), skein: cliOf(`${h1.engine.dir}/h1`) }
}

/** A web server on each node. It answers with its host name and the caller's address. */
export function server(name: string, networks: readonly string[], task: Partial<ServiceSpec['task']> = {}): ServiceSpec {
  const command = 'httpd -f -p 0.0.0.0:80 -h /www'.split(' ')
  return {
    name,
    mode: 'global',
    update: { monitorMs: 500 },
    restart: { delayMs: 100 },
    task: { image: 'busybox', command, stopSignal: 'SIGKILL', networks, ...task },
  }
}

export async function deploy(cluster: Cluster, ...specs: readonly ServiceSpec[]): Promise<void> {
  await Promise.all(specs.map((spec) => cluster.services.ensure(spec, { wait: true, deadlineMs: 120_000 })))
}

/**
 * A shell command that calls the web server at `target`. It prints the server's host name and the caller's address, or
 * `unreachable`.
 */
export function whoCommand(target: string): string {
  return `timeout 3 wget -qO- http://${target}/cgi-bin/who 2>/dev/null || echo unreachable`
}

export async function addressOf(host: Host, service: string): Promise<string> {
  return (await host.run(service, 'hostname -i')).split(' ')[0]!
}

/** Lists the devices, routes and firewall rules that routed networks have created on the host. */
export function routingStateOn(host: Host): Promise<string> {
  return host.sh("{ ip -o link; ip rule; ip route show table all; iptables-save; } | grep -E 'skeinwg|SKEIN_NET|br-s'")
}
