import type { ServerResponse } from 'node:http'
import { NestFactory } from '@nestjs/core'
import type { Peer } from 'skein'
import { AppModule } from './app.module.js'
import { PEER } from './skein.module.js'

const app = await NestFactory.create(AppModule)
const peer = app.get<Peer>(PEER)
app.use((_request: unknown, response: ServerResponse, next: () => void) => {
  if (!peer.ready()) response.setHeader('connection', 'close') // or a busy connection would hold up the stop
  next()
})
peer.onStop(() => app.close())
for (const signal of ['SIGTERM', 'SIGINT']) process.on(signal, () => void peer.stop({ timeoutMs: 20_000 }))
await app.listen(process.env.PORT ?? 3000, '127.0.0.1')
const failure = await peer.ended
if (failure) throw failure
