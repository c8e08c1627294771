/**
 * A real one-node Kubernetes for tests, with pods, Services, DNS and persistent volume claims. It runs in a lab, a sandbox of
 * Linux namespaces that vanishes with the process, so it needs no teardown.
 */
import { type ChildProcess, execFile } from 'node:child_process'
import { randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { chmodSync, existsSync, mkdirSync, readFileSync } from 'node:fs'
import { request } from 'node:https'
import { text } from 'node:stream/consumers'
import { enterLab, eventually, type Lab } from './engine.js'
import { busyboxImage, loadBusybox } from './kube-images.js'
import * as node from './kube-node.js'
import { isolate } from './lab.js'

/** Kubernetes' objects, which tests read freely. */
// biome-ignore lint/suspicious/noExplicitAny: the API server validates them
export type Json = any

/** Every namespace brings this many hostPath volumes, which any claim without a storage class can bind. */
const VOLUMES = 8

let entered: Promise<Kube> | undefined

/** Call this first in a test file. The rest of the file runs in a lab with Kubernetes, or is skipped with the reason. */
export async function enterKube(options?: { isMeasuring?: boolean }): Promise<Kube> {
  const missing = node.missingPrograms()
  if (missing.length > 0) {
    console.log(`TAP version 14\nok 1 - tests with Kubernetes # SKIP no ${missing[0]}; see scripts/unpack-kubernetes.sh\n1..1`)
    process.exit(0)
  }
  entered ??= enterLab(options).then((lab) => new Kube(lab).start())
  return entered
}

export class Kube {
  readonly lab: Lab
  /** The API server's URL, which the test's process and the pods can reach. */
  readonly server = node.server
  /** The path of the certificate that the API server shows. */
  readonly caFile = node.authority
  /** The node's address, for host ports and node ports. The test's process also reaches pods and Services by their addresses. */
  readonly nodeAddress = node.nodeAddress
  #apiServer: ChildProcess | undefined

  constructor(lab: Lab) {
    this.lab = lab
  }

  /** Starts Kubernetes, unless another process of this lab has. */
  async start(): Promise<this> {
    if (existsSync(node.home)) return this
    // Inside the lab, `isolate` only returns the lab's name, which also names its cgroup.
    node.prepareNode(isolate())
    node.start('etcd')
    node.start('containerd')
    await Promise.all([this.#startApiServer(), this.#loadImages()])
    for (const name of ['kube-controller-manager', 'kube-scheduler', 'kubelet', 'kube-proxy', 'coredns'] as const)
      node.start(name)
    await this.#until('kubelet', 'the node takes pods', async () => {
      const { spec, status } = await this.api('GET', '/api/v1/nodes/localhost')
      return spec.taints === undefined && status.conditions.some(({ reason }: Json) => reason === 'KubeletReady')
    })
    return this
  }

  /** Calls the API server as the administrator. Rejects unless the status is 2xx. `PATCH` takes a merge patch. */
  async api(method: string, path: string, body?: unknown): Promise<Json> {
    const [key, cert] = [node.identity, node.authority].map((file) => readFileSync(file))
    const headers = { 'content-type': method === 'PATCH' ? 'application/merge-patch+json' : 'application/json' }
    const sent = request(`${node.server}${path}`, { method, headers, key, cert, ca: cert }).end(JSON.stringify(body))
    const [response] = await once(sent, 'response')
    const responseText = await text(response)
    if (response.statusCode >= 300) throw new Error(`${method} ${path}: ${response.statusCode} ${responseText}`)
    return response.headers['content-type'] === 'application/json' ? JSON.parse(responseText) : responseText
  }

  /** Runs kubectl as the administrator, and resolves to its output. `api` is much cheaper for polling. */
  kubectl(args: readonly string[], input = ''): Promise<string> {
    return new Promise((resolve, reject) => {
      const options = { env: { KUBECONFIG: node.kubeconfig, HOME: node.home, GOGC: '400' }, maxBuffer: 2 ** 26, timeout: 300_000 }
      const child = execFile(node.pathOf('kubectl'), args, options, (error, out) => (error ? reject(error) : resolve(out)))
      // If kubectl ends before it has read its input, its own error says why.
      child.stdin?.on('error', () => undefined).end(input)
    })
  }

  /** A new namespace that can take pods and claims. Its name begins with `prefix`. */
  async namespace(prefix: string): Promise<KubeNamespace> {
    const name = `${prefix}-${randomUUID().slice(0, 6)}`
    await this.api('POST', '/api/v1/namespaces', { metadata: { name } })
    await Promise.all(Array.from({ length: VOLUMES }, (_, index) => this.#addVolume(`${name}-${index}`)))
    await this.#until('kube-controller-manager', `${name} has its account`, async () => {
      await this.api('GET', `/api/v1/namespaces/${name}/serviceaccounts/default`)
      return this.api('GET', `/api/v1/namespaces/${name}/configmaps/kube-root-ca.crt`)
    })
    return new KubeNamespace(this, name)
  }

  /** Kills the API server, runs `during`, and starts the API server again. Pods keep running. */
  async withoutApiServer<T>(during: () => Promise<T>): Promise<T> {
    const child = this.#apiServer
    if (child === undefined) throw new Error('only the process that started Kubernetes can stop its API server')
    child.ref()
    child.kill('SIGKILL')
    await once(child, 'exit')
    try {
      return await during()
    } finally {
      await this.#startApiServer()
    }
  }

  async #startApiServer(): Promise<void> {
    this.#apiServer = node.start('kube-apiserver')
    await this.#until('kube-apiserver', 'the API server is ready', () => this.api('GET', '/readyz'))
  }

  async #loadImages(): Promise<void> {
    await this.#until('containerd', 'containerd listens', async () => existsSync(node.containerdSocket))
    await loadBusybox(node.pauseImage, {}, { Cmd: ['sleep', '2147483647'] })
    await loadBusybox(busyboxImage)
  }

  async #addVolume(name: string): Promise<void> {
    const path = `${node.home}/volumes/${name}`
    mkdirSync(path, { recursive: true })
    // `fsGroup` has no effect on a hostPath volume.
    chmodSync(path, 0o777)
    const spec = {
      capacity: { storage: '1Ti' },
      accessModes: ['ReadWriteOnce', 'ReadWriteMany', 'ReadOnlyMany'],
      hostPath: { path },
    }
    await this.api('POST', '/api/v1/persistentvolumes', { metadata: { name }, spec })
  }

  /** Polls `probe`, treating a rejection as "not yet". On a timeout, the error includes the end of the program's log. */
  async #until(program: node.Program, what: string, probe: () => Promise<unknown>): Promise<void> {
    await eventually(what, () => probe().catch(() => false)).catch((cause) => {
      throw new Error(`${cause.message}; ${program} logged:\n${node.lastOutputOf(program)}`)
    })
  }
}

export class KubeNamespace {
  readonly name: string
  readonly #kube: Kube

  constructor(kube: Kube, name: string) {
    this.#kube = kube
    this.name = name
  }

  kubectl(args: readonly string[], input?: string): Promise<string> {
    return this.#kube.kubectl(['--namespace', this.name, ...args], input)
  }

  /** Applies YAML or JSON, with strict validation. */
  apply(manifests: string): Promise<string> {
    return this.kubectl(['apply', '--validate=strict', '-f', '-'], manifests)
  }

  /** @param path Such as `pods/web-0/log`, or with a group `apps/v1/deployments/web`. */
  api(method: string, path: string, body?: unknown): Promise<Json> {
    const [, group, rest] = /^([\w.]+\/v\d\w*\/)?(.*)/.exec(path) ?? []
    return this.#kube.api(method, `${group ? `/apis/${group}` : '/api/v1/'}namespaces/${this.name}/${rest}`, body)
  }

  async pods(labelSelector = ''): Promise<Json[]> {
    return (await this.api('GET', `pods?labelSelector=${encodeURIComponent(labelSelector)}`)).items
  }

  /** From now on, the API server admits only pods that meet the Pod Security level `restricted`. */
  async restrict(): Promise<void> {
    const labels = { 'pod-security.kubernetes.io/enforce': 'restricted' }
    await this.#kube.api('PATCH', `/api/v1/namespaces/${this.name}`, { metadata: { labels } })
  }

  /** A token of a service account. */
  async token(account: string): Promise<string> {
    return (await this.api('POST', `serviceaccounts/${account}/token`, { spec: { expirationSeconds: 3_600 } })).status.token
  }

  /** The pods, the end of their logs, and the warnings: what a failed test should print. */
  async diagnostics(): Promise<string> {
    const logs = (await this.pods()).map(
      async ({ metadata: { name } }) => `== ${name}\n${await this.api('GET', `pods/${name}/log?tailLines=30`).catch(String)}`,
    )
    const lists = [this.kubectl(['get', 'pods', '-o', 'wide']), this.kubectl(['events', '--types=Warning'])]
    return (await Promise.all([...lists, ...logs])).join('\n')
  }

  /**
   * Deletes the namespace, and kills its pods so that they take no CPU time from the next test. The rest is deleted in the
   * background.
   */
  async remove(): Promise<void> {
    await this.#kube.api('DELETE', `/api/v1/namespaces/${this.name}`)
    await this.api('DELETE', 'pods?gracePeriodSeconds=1')
  }
}

/** Whether the pod passes its readiness probe, and is not being deleted. */
export function isReady({ metadata, status }: Json): boolean {
  const conditions: Json[] = status.conditions ?? []
  return metadata.deletionTimestamp === undefined && conditions.some((each) => each.type === 'Ready' && each.status === 'True')
}
