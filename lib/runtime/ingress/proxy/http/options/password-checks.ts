/**
 * Checks basic auth passwords against slow htpasswd hashes on a worker thread, so that they do not block the proxy. The thread
 * starts with the first check, and ends when it is idle.
 */
import { once } from 'node:events'
import { Worker } from 'node:worker_threads'

export interface PasswordCheck {
  /**
   * The route's namespace, or else its service. Owners take turns, so that password guessing at one does not hold up the logins
   * of another.
   */
  readonly owner: string
  readonly client: string
  readonly password: Uint8Array
  readonly hash: string
}

interface Waiting extends PasswordCheck {
  resolve(isRight: boolean): void
  reject(error: unknown): void
}

/** Checks that may wait. A client needs one for each password, however many requests it sends. */
const waitingMax = { ofOwner: 64, ofClient: 8 }
const idleMs = 30_000

/** As text, because a bundled app has no file for it. apache-md5 takes one character for each byte. */
const program = `
Promise.all([import('node:worker_threads'), import('node:crypto')]).then(async ([{ parentPort, workerData }, crypto]) => {
  const [{ hashSync }, { default: md5 }] = await Promise.all(workerData.map((url) => import(url)))
  const digest = (name, data) => crypto.createHash(name).update(data).digest()
  parentPort.on('message', ({ password, hash }) => {
    const bytes = Buffer.from(password)
    const made = hash.startsWith('$2') ? hashSync(bytes.toString(), hash)
      : hash.startsWith('$') ? md5(bytes.toString('latin1'), hash)
      : '{SHA}' + digest('sha1', bytes).toString('base64')
    parentPort.postMessage(crypto.timingSafeEqual(digest('sha256', made), digest('sha256', hash)))
  })
}).catch((error) => setImmediate(() => { throw error }))`

class PasswordChecks {
  /** By owner, in the order of their turns. */
  readonly #queues = new Map<string, Waiting[]>()
  #worker: Worker | undefined
  #idle: NodeJS.Timeout | undefined
  #isBusy = false
  #isPersistent = false

  /** Starts the thread now, and keeps it. If the proxy outlives its peer, the hash packages may later be replaced on disk. */
  keep(): void {
    this.#isPersistent = true
    try {
      if (this.#worker === undefined) this.#start().unref()
    } catch {
      // The first check reports the missing package.
    }
  }

  /** Undefined if too many checks wait. Rejects if the thread fails. */
  check(check: PasswordCheck): Promise<boolean> | undefined {
    const queue = this.#queues.get(check.owner) ?? []
    const own = queue.filter(({ client }) => client === check.client)
    if (queue.length >= waitingMax.ofOwner || own.length >= waitingMax.ofClient) return undefined
    return new Promise((resolve, reject) => {
      this.#queues.set(check.owner, [...queue, { ...check, resolve, reject }])
      if (!this.#isBusy) void this.#work()
    })
  }

  async #work(): Promise<void> {
    this.#isBusy = true
    clearTimeout(this.#idle)
    // A map's iterator also reaches the entries that are added meanwhile.
    for (const [owner, [first]] of this.#queues) {
      if (first !== undefined) await this.#sendRequest(first).then(first.resolve, first.reject)
      const rest = this.#queues.get(owner)?.slice(1) ?? []
      this.#queues.delete(owner)
      if (rest.length > 0) this.#queues.set(owner, rest)
    }
    this.#isBusy = false
    this.#worker?.unref()
    if (!this.#isPersistent) this.#idle = setTimeout(() => this.#end(), idleMs).unref()
  }

  async #sendRequest({ password, hash }: PasswordCheck): Promise<boolean> {
    try {
      const worker = this.#start()
      // A copy, because a small buffer shares its memory with others.
      worker.postMessage({ password: new Uint8Array(password), hash })
      const [isRight] = await once(worker, 'message')
      return isRight === true
    } catch (cause) {
      throw new Error('the thread that checks passwords failed; it needs the packages bcryptjs and apache-md5', { cause })
    }
  }

  #start(): Worker {
    this.#worker ??= new Worker(program, {
      eval: true,
      execArgv: [],
      workerData: [import.meta.resolve('bcryptjs'), import.meta.resolve('apache-md5')],
    }).on('error', () => this.#end())
    return this.#worker
  }

  #end(): void {
    void this.#worker?.terminate()
    this.#worker = undefined
  }
}

export const passwordChecks = new PasswordChecks()
