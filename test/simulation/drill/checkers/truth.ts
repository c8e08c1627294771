/**
 * Checks, for the drill (the fault-injection test), that the running containers and their responses match `shop`, the state that
 * the operator asked for.
 */
import { createHash } from 'node:crypto'
import type { Shop } from '../operator/shop.js'
import type { Host } from '../site/host.js'
import { sendHttp } from './clients.js'
import { exec, type HostContainer, nameOf, runningOn } from './containers.js'

/** Describes the first difference between the hosts and `shop`, or returns undefined. */
export async function findDifference(shop: Shop, hosts: readonly Host[]): Promise<string | undefined> {
  const running = await runningOn(hosts)
  for (const [service, replicas] of Object.entries(replicasOf(shop))) {
    const count = running.filter((each) => each.service === service).length
    if (count !== replicas) return `${service} has ${count} containers, not ${replicas}`
  }
  return (await findUnexpectedContainer(shop, running)) ?? (await findWrongResponse(shop, hosts))
}

/**
 * Describes the first container that does not match `shop`, or returns undefined. A fault may remove a container at any moment,
 * so missing and unresponsive containers are ignored.
 */
export async function findUnexpectedContainer(shop: Shop, running: readonly HostContainer[]): Promise<string | undefined> {
  for (const container of running) {
    const { service, labels } = container
    // Skip the short-lived containers of the scheduled job and of the migration.
    if (service === 'report' || service.endsWith('-pre-deploy')) continue
    if (!(service in replicasOf(shop))) return `${nameOf(container)} still runs`
    if (service === 'db' && labels['shop.setting'] !== String(shop.dbSetting)) return `${nameOf(container)} has the old setting`
    if (service !== shop.names.app) continue
    if (labels['shop.label'] !== shop.app.label) return `${nameOf(container)} has the label ${labels['shop.label']}`
    const note = shop.app.note && (await exec(container, 'cat', '/notes/note'))
    if (note !== undefined && note.trim() !== shop.app.note) return `${nameOf(container)} has the file ${note}`
    const response = await exec(container, 'wget', '-qO-', 'http://127.0.0.1:3000/api/version')
    if (response !== undefined && !isFrom(shop, response)) return `${nameOf(container)} answers ${response}`
  }
  return undefined
}

async function findWrongResponse(shop: Shop, hosts: readonly Host[]): Promise<string | undefined> {
  for (const host of hosts) {
    const { status, body } = await sendHttp(host, 'GET', '/api/version').catch((error: Error) => ({
      status: 0,
      body: error.message,
    }))
    if (status !== 200 || !isFrom(shop, body)) return `${host.name} answers ${status} ${body.slice(0, 120)}`
  }
  return undefined
}

export function replicasOf({ names, replicas }: Shop): Readonly<Record<string, number>> {
  return { db: 1, cache: 1, [names.app]: replicas, [names.web]: 2 }
}

/** True if the app's response shows the expected version, and a hash prefix of the expected secret. */
function isFrom({ app }: Shop, response: string): boolean {
  const { version, key } = JSON.parse(response) as { version: string; key: string }
  return version === app.release && createHash('sha256').update(app.key).digest('hex').startsWith(key)
}
