/** Tests the stop of a container whose engine never responds, as on a hung disk. The engine and the host's processes are mocks. */
import fs from 'node:fs'
import { syncBuiltinESMExports } from 'node:module'
import { setImmediate as nextTurn, setTimeout as sleep } from 'node:timers/promises'
import t from 'tap'
import { type ContainerParts, ContainerUnit } from '../../../../../lib/runtime/drivers/docker/container-unit.js'

for (const [name, selfFenceAfterMs, owner, expected] of [
  ['a self-fencing container is killed without its engine', 5_000, 'abc', [[4242, 'SIGKILL']]],
  ['a process that has reused the id is left alone', 5_000, 'other', []],
  ['other containers are left to the engine', undefined, 'abc', []],
] as const)
  await t.test(name, async (t) => {
    const parts = { id: 'abc', engine: { call: () => new Promise(() => {}) }, task: { spec: { selfFenceAfterMs } }, entered() {} }
    const unit = new ContainerUnit(parts as unknown as ContainerParts).adopt({ State: { Pid: 4242 } } as never)
    const [{ kill }, { openSync }] = [process, fs]
    const dir = t.testdir({ cgroup: `0::/docker/${owner}` })
    const signals: unknown[] = []
    const install = (kill: unknown, openSync: unknown): void => {
      Object.assign(process, { kill })
      Object.assign(fs, { openSync })
      syncBuiltinESMExports()
    }
    t.teardown(() => install(kill, openSync))
    install(
      (...args: unknown[]) => signals.push(args),
      (...args: Parameters<typeof openSync>) =>
        args[0] === '/proc/4242/cgroup' ? openSync(`${dir}/cgroup`, 'r') : openSync(...args),
    )
    const graceMs = 1
    void unit.stop(graceMs)
    await nextTurn()
    // Timers of equal length fire in order.
    await sleep(graceMs)
    t.same(signals, expected)
  })
