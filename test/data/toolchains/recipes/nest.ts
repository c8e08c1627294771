import { Module } from '@nestjs/common'
import { NestFactory } from '@nestjs/core'
import { WebSocketGateway } from '@nestjs/websockets'
import { createServer } from 'node:http'
import { createQueue } from 'skein/queue'
import { Server } from 'socket.io'
import { io } from 'socket.io-client'
import { Database } from './database.module.js'
import { InvoiceWorkerModule } from './invoice-worker.module.js'
import { SkeinModule } from './skein.module.js'

@WebSocketGateway()
class Gateway {}

@Module({ imports: [SkeinModule, InvoiceWorkerModule], providers: [Gateway] })
class AppModule {}

const app = await NestFactory.create(AppModule, { logger: ['error'] })
// recipe frameworks: class SkeinIoAdapter
await app.listen(0, '127.0.0.1')
const [peer, { log }, client] = [app.get<Peer>(PEER), app.get(Database), io(await app.getUrl())]
const other = new Server(createServer(), { adapter: createAdapter(peer) })
client.on('connect', () => other.emit('order', 'tea'))
const order = await new Promise((resolve) => client.on('order', resolve))
await (await createQueue(peer, 'invoices').add(7)).result()
await other.close()
await app.close() // with the client still connected
client.close()
console.log(order, log.join())
