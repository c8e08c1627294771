import { moments, playKills } from './play.js'

await playKills(moments.map((moment) => ['leader', moment]))
