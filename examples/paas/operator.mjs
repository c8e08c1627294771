// Recipes for whoever runs the platform. `admin` is a client that is connected with the key of a cluster's admin.

/** Stops a tenant's apps and locks the tenant out. Specs, volumes and host names stay. */
export async function suspend(admin, name) {
  const tenant = await tenantOf(admin, name)
  // The keys go first, because each of them could start the apps again.
  for (const { id } of (await tenant.access.list()).items) await tenant.access.revoke(id)
  for (const stack of (await tenant.stacks.list()).items) await tenant.stacks.stop(stack.name)
}

/** Returns the tenant's new token, because a revoked key never works again. It does not wait for the apps, which may be broken. */
export async function resume(admin, name) {
  const tenant = await tenantOf(admin, name)
  for (const stack of (await tenant.stacks.list()).items) await tenant.stacks.start(stack.name, { wait: false })
  return await createToken(admin, name)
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
