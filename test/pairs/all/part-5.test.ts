import { holdCases } from '../hold-cases.js'

holdCases('part 5 of all pairs', ['--shard', '5/8'])
