import { holdCases } from '../hold-cases.js'

holdCases('part 7 of all pairs', ['--shard', '7/8'])
