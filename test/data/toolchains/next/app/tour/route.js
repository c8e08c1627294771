import { createPeer } from 'skein'
import { createQueue } from 'skein/queue'
import { tour } from '../../tour.cjs'

export async function POST(request) {
  return Response.json(await tour({ createPeer, createQueue }, request.nextUrl.searchParams.has('thread')))
}
