// Recipes for whoever runs the platform. `admin` is a client that is connected with the key of a cluster's admin.

/** Stops a tenant's apps and locks the tenant out. Specs, volumes and host names stay. */
export async function suspend(admin, name) {
  const tenant = await tenantOf(admin, name)
  // The keys go first, because each of them could start the apps again.
  for (const { id } of (await tenant.access.list()).items) await tenant.access.revoke(id)
  // A one-off command cannot be stopped and started again.
  for (const { id, spec } of (await tenant.services.list()).items)
    if (spec.labels?.['skein.one-off'] !== undefined) await tenant.services.remove(id, { wait: true })
  const running = (await tenant.services.list()).items.filter(({ stopped }) => stopped === undefined).map(({ id }) => id)
  // Recorded before the first stop, so that an interrupted call can be repeated.
  await admin.kv.put(suspendedKey(name), JSON.stringify([...new Set([...(await suspendedServices(admin, name)), ...running])]))
  for (const id of running) await tenant.services.stop(id, { wait: true })
}

/** Returns the tenant's new token, because a revoked key never works again. It does not wait for the apps, which may be broken. */
export async function resume(admin, name) {
  const tenant = await tenantOf(admin, name)
  const suspended = await suspendedServices(admin, name)
  for (const { id } of (await tenant.services.list()).items) if (suspended.includes(id)) await tenant.services.start(id)
  await admin.kv.delete(suspendedKey(name))
  return await createToken(admin, name)
}

const suspendedKey = (name) => `paas/suspended/${name}`

/** The ids of the services that `suspend` has stopped. Those that the tenant had stopped are not among them. */
async function suspendedServices(admin, name) {
  const entry = await admin.kv.get(suspendedKey(name))
  return entry === undefined ? [] : JSON.parse(String(entry.value))
}

/** A token is an access key without the managers' addresses. */
export async function createToken(admin, name) {
  const { key } = await admin.access.create({ name: 'owner', role: 'deployer', namespace: name })
  return key.slice('skein://'.length, key.lastIndexOf('@'))
}

export const noUsage = { untilMs: 0, cpuSeconds: 0, memoryByteSeconds: 0, requests: 0 }

/**
 * Adds what a tenant has used since `total.untilMs`. skein keeps one hour, so call this more often than that, and store each
 * result. A repeated call counts nothing twice. What no node has measured counts as 0.
 */
export async function addUsage(admin, name, total = noUsage) {
  const { stepMs, points } = await (await tenantOf(admin, name)).usage.history()
  const added = points.filter(({ at }) => at.getTime() >= total.untilMs)
  if (added.length === 0) return total
  const sum = (rate) => added.reduce((sum, point) => sum + ((point[rate] ?? 0) * stepMs) / 1000, 0)
  return {
    untilMs: added.at(-1).at.getTime() + stepMs,
    cpuSeconds: total.cpuSeconds + sum('cpus'),
    memoryByteSeconds: total.memoryByteSeconds + sum('memoryBytes'),
    requests: total.requests + sum('requestsPerSecond'),
  }
}

/** Refuses other namespaces, so that a typing error cannot stop the platform's own services. */
async function tenantOf(admin, name) {
  const { items } = await admin.namespaces.list({ labels: { 'paas.tenant': 'true' } })
  if (!items.some((each) => each.name === name)) throw new Error(`${name} is not a tenant`)
  return admin.namespace(name)
}
