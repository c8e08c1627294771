import { holdCases } from '../hold-cases.js'

holdCases('part 8 of all pairs', ['--shard', '8/8'])
