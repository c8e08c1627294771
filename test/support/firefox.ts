/**
 * Drives the installed Firefox over WebDriver BiDi. Playwright cannot, because it sends commands that Firefox ESR lacks. The browser
 * resolves no names, and its requests to any host but loopback go to a proxy that drops them.
 */
import { spawn } from 'node:child_process'
import { EventEmitter, once } from 'node:events'
import { existsSync } from 'node:fs'
import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { type AddressInfo, createServer } from 'node:net'
import { tmpdir } from 'node:os'
import { delimiter, join } from 'node:path'
import { createInterface } from 'node:readline'
import { setTimeout } from 'node:timers/promises'

const onPath = (process.env.PATH ?? '').split(delimiter).map((folder) => join(folder, 'firefox-esr'))
const program = process.env.FIREFOX ?? onPath.find((path) => existsSync(path))

/** The reason to skip a test in Firefox, or false. */
export const noFirefox = program === undefined && 'needs firefox-esr on PATH, or its path in FIREFOX'

/** What Firefox would look up by itself. */
const switchedOff = [
  'app.normandy.enabled',
  'app.update.auto',
  'browser.region.update.enabled',
  'browser.safebrowsing.downloads.enabled',
  'browser.safebrowsing.malware.enabled',
  'browser.safebrowsing.phishing.enabled',
  'browser.search.update',
  'datareporting.healthreport.uploadEnabled',
  'datareporting.policy.dataSubmissionEnabled',
  'dom.push.connection.enabled',
  'extensions.getAddons.cache.enabled',
  'extensions.systemAddon.update.enabled',
  'extensions.update.enabled',
  'media.gmp-manager.updateEnabled',
  'network.captive-portal-service.enabled',
  'network.connectivity-service.enabled',
  'network.proxy.allow_bypass',
  'network.proxy.failover_direct',
  'toolkit.telemetry.enabled',
]

const waitMaxMs = 90_000

/** Opens one tab. `problems` collects its console errors and exceptions. */
export async function launchFirefox() {
  if (program === undefined) throw new Error(String(noFirefox))
  const stack = new AsyncDisposableStack()
  try {
    const { send, problems } = await connectTo(await startBrowser(program, stack), stack)
    await send('session.new', { capabilities: {} })
    await send('session.subscribe', { events: ['log.entryAdded'] })
    const { context } = await send('browsingContext.create', { type: 'tab' })
    /** The expression's value must fit into JSON. */
    const evaluate = async <T>(expression: string): Promise<T> => {
      const call = { expression: `JSON.stringify([(${expression})])`, target: { context }, awaitPromise: false }
      const { result, exceptionDetails } = await send('script.evaluate', call)
      if (exceptionDetails) throw new Error(`${expression}: ${exceptionDetails.text}`)
      return JSON.parse(result.value)[0]
    }
    return {
      problems,
      evaluate,
      open: (url: string) => send('browsingContext.navigate', { context, url, wait: 'complete' }),
      reload: () => send('browsingContext.reload', { context, wait: 'complete' }),
      resize: (width: number, height: number) => send('browsingContext.setViewport', { context, viewport: { width, height } }),
      screenshot: async () => Buffer.from((await send('browsingContext.captureScreenshot', { context })).data, 'base64'),
      async until(condition: string): Promise<void> {
        const deadline = AbortSignal.timeout(waitMaxMs)
        while (!(await evaluate(`Boolean(${condition})`))) {
          if (deadline.aborted) throw new Error(`never true: ${condition}\n${await evaluate('document.body.innerText')}`)
          await setTimeout(50)
        }
      },
      close: () => stack.disposeAsync(),
    }
  } catch (error) {
    await stack.disposeAsync()
    throw error
  }
}

/** Returns the address of the browser's remote control. */
async function startBrowser(path: string, stack: AsyncDisposableStack): Promise<string> {
  const proxy = createServer((socket) => socket.destroy())
  await once(proxy.listen(0, '127.0.0.1'), 'listening')
  stack.use(proxy)
  const { port } = proxy.address() as AddressInfo
  const preferences = {
    ...Object.fromEntries(switchedOff.map((name) => [name, false])),
    'app.update.disabledForTesting': true,
    'network.dns.disabled': true,
    'network.trr.mode': 5, // no DNS over HTTPS
    'network.proxy.type': 1,
    'network.proxy.http': '127.0.0.1',
    'network.proxy.http_port': port,
    'network.proxy.ssl': '127.0.0.1',
    'network.proxy.ssl_port': port,
  }
  const profile = await mkdtemp(join(tmpdir(), 'skein-firefox-'))
  stack.defer(() => rm(profile, { recursive: true, maxRetries: 5 }))
  const lines = Object.entries(preferences).map(([name, value]) => `user_pref("${name}", ${JSON.stringify(value)});\n`)
  await writeFile(join(profile, 'user.js'), lines.join(''))
  const browser = spawn(path, ['--headless', '--no-remote', '--profile', profile, '--remote-debugging-port', '0'], {
    env: { ...process.env, HOME: profile, MOZ_CRASHREPORTER_DISABLE: '1' },
    stdio: ['ignore', 'ignore', 'pipe'],
  })
  const exited = once(browser, 'exit')
  stack.defer(async () => void (browser.kill() && (await exited)))
  for await (const line of createInterface(browser.stderr)) {
    const address = /ws:\/\/\S+/.exec(line)?.[0]
    if (address === undefined) continue
    setImmediate(() => browser.stderr.resume())
    return `${address}/session`
  }
  throw new Error('Firefox has exited before it listened')
}

async function connectTo(url: string, stack: AsyncDisposableStack) {
  const [socket, responses, problems] = [new WebSocket(url), new EventEmitter(), [] as string[]]
  stack.defer(() => socket.close())
  await once(socket, 'open')
  socket.addEventListener('message', ({ data }) => {
    const message = JSON.parse(data)
    if (message.type !== 'event') responses.emit(String(message.id), message)
    else if (message.params.level === 'error') problems.push(message.params.text)
  })
  let id = 0
  const send = async (method: string, params: object) => {
    socket.send(JSON.stringify({ id: ++id, method, params }))
    const [{ type, result, message }] = await once(responses, String(id), { signal: AbortSignal.timeout(waitMaxMs) })
    if (type === 'error') throw new Error(`${method}: ${message}`)
    return result
  }
  return { send, problems }
}
