import { holdScope } from '../hold-scope.js'

holdScope('fenced', 3)
