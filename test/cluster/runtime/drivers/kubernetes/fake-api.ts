/**
 * A fake Kubernetes API server on loopback, with just enough for the Kubernetes driver. There is no kubelet: tests set the status
 * of pods themselves, and choose which calls fail.
 */
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import type { IncomingMessage, ServerResponse } from 'node:http'
import { createServer } from 'node:https'
import type { AddressInfo } from 'node:net'
import { text } from 'node:stream/consumers'
import type { LivePod } from '../../../../../lib/runtime/drivers/kubernetes/live-pod.js'
import { selfSigned } from '../../../../support/self-signed.js'

const pem = selfSigned('IP:127.0.0.1')

export class FakeApi {
  readonly pods = new Map<string, LivePod>()
  /** The calls received so far, such as `POST pods`, `WATCH pods` and `GET pods/log`. */
  readonly calls: string[] = []
  readonly watches = new Set<ServerResponse>()
  /** Handlers that replace the normal response, by call. If one returns a falsy value, the call is handled normally. */
  readonly overrides = new Map<string, (response: ServerResponse) => unknown>()
  token = 'first'
  /** The status of a new pod. */
  born: LivePod['status'] = statusWith({ running: {} })
  readonly #server = createServer({ key: pem, cert: pem }, (request, response) => void this.#serve(request, response))

  /** Writes a service account's files into the directory, starts listening, and resolves with the server's URL. */
  async listen(accountDir: string): Promise<string> {
    const files = { token: this.token, namespace: 'shop', 'ca.crt': pem.slice(pem.indexOf('-----BEGIN CERT')) }
    for (const [name, content] of Object.entries(files)) writeFileSync(`${accountDir}/${name}`, content)
    await once(this.#server.listen(0, '127.0.0.1'), 'listening')
    return `https://127.0.0.1:${(this.#server.address() as AddressInfo).port}`
  }

  close(): void {
    this.#server.close().closeAllConnections()
  }

  reject(call: string, status: number, message: string, times = Number.POSITIVE_INFINITY): void {
    this.overrides.set(call, (response) => times-- > 0 && response.writeHead(status).end(JSON.stringify({ message })))
  }

  count(call: string): number {
    return this.calls.filter((each) => each === call).length
  }

  send(type: string, object: object): void {
    for (const watch of this.watches) watch.write(`${JSON.stringify({ type, object })}\n`)
  }

  async #serve(request: IncomingMessage, response: ServerResponse): Promise<unknown> {
    const { pathname, searchParams } = new URL(request.url ?? '', 'https://127.0.0.1')
    const [kind, name, part] = pathname.split('/shop/')[1]?.split('/') ?? []
    const verb = searchParams.has('watch') ? 'WATCH' : request.method === 'GET' && !name ? 'LIST' : request.method
    const call = `${verb} ${pathname.includes('metrics') ? 'metrics' : kind}${part ? `/${part}` : ''}`
    const body = JSON.parse((await text(request)) || '{}')
    const respond = (status: number, value: object) => response.writeHead(status).end(JSON.stringify(value))
    this.calls.push(call)
    if (request.headers.authorization !== `Bearer ${this.token}`) return respond(401, { message: 'Unauthorized' })
    if (this.overrides.get(call)?.(response)) return
    const pod = this.pods.get(name ?? body.metadata?.name)
    if (call === 'WATCH pods') {
      this.watches.add(response.on('close', () => this.watches.delete(response)))
      return response.flushHeaders()
    }
    if (call === 'LIST pods') return respond(200, { metadata: { resourceVersion: '1' }, items: [...this.pods.values()] })
    // The pod in which the driver itself runs.
    if (call === 'GET pods' && name === 'peer') return respond(200, { metadata: { uid: 'owner' } })
    if (call === 'POST pods') {
      if (pod !== undefined) return respond(409, { message: `pods "${pod.metadata.name}" already exists` })
      const made = { metadata: { ...body.metadata, uid: 'uid', resourceVersion: '1' }, status: this.born ?? {} }
      this.pods.set(made.metadata.name, made)
      this.send('ADDED', made)
      return respond(201, made)
    }
    if (pod === undefined) return respond(404, { message: `${kind} "${name}" not found` })
    if (call === 'DELETE pods') {
      this.pods.delete(pod.metadata.name)
      this.send('DELETED', pod)
    }
    return part === 'log' ? response.end() : respond(200, pod)
  }
}

export function statusWith(state: object, more: object = {}): NonNullable<LivePod['status']> {
  return { podIP: '10.0.0.2', containerStatuses: [{ name: 'web', state }], ...more }
}
