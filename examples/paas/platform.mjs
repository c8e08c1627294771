// A small platform: each tenant is a namespace, and its token is an access key. The platform itself stores nothing.
import { createServer } from 'node:http'
import { setTimeout as sleep } from 'node:timers/promises'
import { connect, isSkeinError } from 'skein'
import { createToken } from './operator.mjs'

const stack = 'app'
const labels = { 'paas.tenant': 'true' }
const bodyBytesMax = 256 * 1024
const tenantsMax = 100

/** What each tenant gets. Host paths, processes, devices and published ports stay closed, because nothing here opens them. */
export const smallPlan = {
  quota: { tasks: 10, limitCpus: 4, limitMemoryBytes: 2 * 1024 ** 3 },
  defaults: { limitCpus: 0.5, limitMemoryBytes: 256 * 1024 ** 2, limitPids: 256 },
}

/** The errors that are the tenant's to read. Any other error may name the cluster's addresses, so it goes to the log. */
const statuses = {
  ERR_SKEIN_FORBIDDEN: 403,
  ERR_SKEIN_OVER_QUOTA: 403,
  ERR_SKEIN_NOT_FOUND: 404,
  ERR_SKEIN_ALREADY_EXISTS: 409,
  ERR_SKEIN_PRECONDITION: 409,
  ERR_SKEIN_VERSION_CONFLICT: 409,
  ERR_SKEIN_INVALID_OPTION: 400,
  ERR_SKEIN_INVALID_SPEC: 400,
  ERR_SKEIN_INVALID_STACK: 400,
  ERR_SKEIN_TOO_LARGE: 413,
  ERR_SKEIN_NOT_CONVERGED: 422,
  ERR_SKEIN_ROLLED_BACK: 422,
  ERR_SKEIN_TASKS_EXHAUSTED: 422,
  ERR_SKEIN_UPDATE_PAUSED: 422,
}

class Refusal extends Error {
  constructor(status, message) {
    super(message)
    this.status = status
  }
}

/**
 * @param url The access key of a cluster's admin.
 * @param domain Tenants get `NAME.domain`. Point `*.domain` at the nodes.
 * @param leaveWithinMs How long a tenant that leaves waits for the answer.
 */
export async function createPlatform(url, { domain, plan = smallPlan, leaveWithinMs = 20_000 }) {
  const admin = await connect(url)
  const managers = url.slice(url.lastIndexOf('@') + 1)

  async function signUp(name) {
    if (!/^[a-z][a-z0-9]{2,29}$/.test(name)) throw new Refusal(400, 'a name has 3 to 30 small letters and digits')
    if ((await admin.namespaces.list({ labels })).items.length >= tenantsMax) throw new Refusal(503, 'the platform is full')
    const host = `${name}.${domain}`
    await admin.namespaces.create({ ...plan, name, labels, hosts: [host] })
    try {
      return { host, token: await createToken(admin, name) }
    } catch (error) {
      await admin.namespaces.remove(name)
      throw error
    }
  }

  /** Connects with the tenant's own key, so the cluster decides what the request may do. */
  async function signIn(request, signal) {
    const unknown = new Refusal(401, 'send the token of your sign-up as "Authorization: Bearer TOKEN"')
    // The token names no address. With a whole key, a stranger could point the platform at another server.
    const [, token] = /^Bearer ([\w-]{1,512})$/.exec(request.headers.authorization ?? '') ?? []
    if (token === undefined) throw unknown
    const client = await connect(`skein://${token}@${managers}`, { signal }).catch((error) => {
      throw isSkeinError(error, 'ERR_SKEIN_UNREACHABLE') ? error : unknown
    })
    const [own, other] = (await client.namespaces.list()).items
    if (other !== undefined || own?.labels['paas.tenant'] === undefined) throw unknown
    return { client, name: own.name, host: `${own.name}.${domain}` }
  }

  /** A text reads no file of the platform, and no variable except those given here. */
  async function deploy({ client, host }, text) {
    const source = { name: stack, text, env: { HOST: host } }
    const { release, services, notHonoured } = await client.stacks.deploy(source, {
      prune: true,
      build: false,
      deadlineMs: 120_000,
    })
    return { host, release, services: services.map(({ service }) => service.name), notHonoured }
  }

  async function logs({ client }, service) {
    const lines = []
    for await (const { at, text } of client.services.logs(`${stack}_${service}`, { tail: 100 })) lines.push({ at, text })
    return { lines }
  }

  /** A node that is down delays the removal. The cluster finishes it by itself. */
  async function leave({ name }) {
    await admin.namespaces.remove(name, { purge: true, wait: false })
    for (const endMs = Date.now() + leaveWithinMs; Date.now() < endMs; await sleep(200)) {
      const { items } = await admin.namespaces.list({ labels })
      if (!items.some((each) => each.name === name && each.isPurging)) return { removed: name }
    }
    return { leaving: name }
  }

  async function answer(request, signal) {
    const [, resource, name = ''] = request.url.split('/')
    const route = `${request.method} /${resource}`
    if (route === 'POST /tenants') return await signUp(name)
    const tenant = await signIn(request, signal)
    if (route === 'PUT /app') return await deploy(tenant, await textOf(request))
    if (route === 'GET /logs') return await logs(tenant, name)
    if (route === 'DELETE /account') return await leave(tenant)
    throw new Refusal(404, 'try POST /tenants/NAME, PUT /app, GET /logs/SERVICE or DELETE /account')
  }

  const server = createServer(async (request, response) => {
    // The end of the response also ends the tenant's connection, and the calls on it.
    const closed = new AbortController()
    response.once('close', () => closed.abort())
    const [status, body] = await answer(request, closed.signal).then((value) => [value.leaving ? 202 : 200, value], failureOf)
    // Names, logs and errors hold a tenant's text. As JSON it is never taken for a page.
    response.writeHead(status, { 'content-type': 'application/json', 'x-content-type-options': 'nosniff' })
    response.end(`${JSON.stringify(body)}\n`)
  })
  return server.once('close', () => admin.stop())
}

async function textOf(request) {
  const chunks = []
  let sizeBytes = 0
  for await (const chunk of request.iterator({ destroyOnReturn: false })) {
    sizeBytes += chunk.length
    if (sizeBytes > bodyBytesMax) throw new Refusal(413, `a Compose file has at most ${bodyBytesMax} bytes`)
    chunks.push(chunk)
  }
  return Buffer.concat(chunks).toString()
}

function failureOf(error) {
  const status = error instanceof Refusal ? error.status : statuses[error.code]
  if (status !== undefined) return [status, { error: error.message }]
  console.error(error)
  return [500, { error: 'the platform has a problem; try again later' }]
}
