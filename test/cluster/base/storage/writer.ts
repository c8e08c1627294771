/** A process that writes numbers until it is killed, and reports each one once it is acknowledged. */
import { LevelStorage } from '../../../../lib/base/storage/level-storage.js'

const storage = await LevelStorage.open(process.argv[2] as string)
for (let number = 0; ; number++) {
  const key = Buffer.alloc(4)
  key.writeUInt32BE(number)
  await storage.batch([{ type: 'put', key, value: key }], { sync: number % 10 === 0 })
  process.stdout.write(`${number}\n`)
}
