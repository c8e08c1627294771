import t from 'tap'
import { AppEvents } from '../../../lib/peer/app-events.js'

function listening() {
  const events = new AppEvents()
  const heard: unknown[] = []
  events.listen('leader', (event) => heard.push(event))
  return { events, heard }
}

t.test('a manager that lacks the record of its leader reports the leader once it has the name', async (t) => {
  const { events, heard } = listening()
  events.leaderChanged({ leader: 'id1', name: undefined, term: 2 })
  events.namesChanged(() => undefined)
  t.same(heard, [])
  events.namesChanged(() => 'a')
  events.namesChanged(() => 'a')
  t.same(heard, [{ leader: 'id1', name: 'a', term: 2 }])
})

t.test('a leader that is replaced before its name is known is never reported', async (t) => {
  const { events, heard } = listening()
  events.leaderChanged({ leader: 'id1', name: undefined, term: 2 })
  events.leaderChanged({ leader: 'id2', name: 'b', term: 3 })
  events.namesChanged(() => 'a')
  t.same(heard, [{ leader: 'id2', name: 'b', term: 3 }])
})

t.test('a new listener does not hear of a leader that an unnamed one has replaced', async (t) => {
  const { events, heard } = listening()
  events.leaderChanged({ leader: 'id1', name: 'a', term: 2 })
  events.leaderChanged({ leader: 'id2', name: undefined, term: 3 })
  events.listen('leader', () => t.fail('the first leader no longer leads'))
  await new Promise(setImmediate)
  t.equal(heard.length, 1)
})
