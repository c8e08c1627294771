/** `/_ping`. */
import { type Answer, type Route, route } from './route.js'

export function systemRoutes(): readonly Route[] {
  const ping = async (): Promise<Answer> => ({ type: 'whole', status: 200, text: 'OK' })
  return [route('GET /_ping', ping), route('HEAD /_ping', ping)]
}
