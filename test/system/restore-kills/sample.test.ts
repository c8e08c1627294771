import { playKills } from './play.js'

await playKills([['target', 'syncing revert']])
