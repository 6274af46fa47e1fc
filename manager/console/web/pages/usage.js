// The usage report: memory and requests of each database, by day or by month.

import {get} from '../api.js'
import {downloadCSV} from '../csv.js'
import {act, choice, h, named, replace, table} from '../dom.js'
import {bytes, count} from '../format.js'

const columns = ['date', 'bdb_uid', 'bdb_name', 'used_memory', 'provisioned_memory', 'master_shards_count', 'ops_sec', 'measured_hours', 'replication', 'persistence', 'backup']

// monthly merges the days of each database, weighted by the time that was measured.
function monthly(days) {
	return [...Map.groupBy(days, d => d.date.slice(0, 7) + ' ' + d.bdb_uid).values()].map(same => {
		const hours = same.reduce((sum, d) => sum + d.measured_hours, 0), mean = name => same.reduce((sum, d) => sum + d[name] * d.measured_hours, 0) / (hours || 1)
		return {...same[0], date: same[0].date.slice(0, 7), measured_hours: hours, used_memory: Math.round(mean('used_memory')), ops_sec: mean('ops_sec')}
	})
}

/** usage returns the tab. */
export async function usage() {
	// The last line of the report is a checksum.
	const days = await get('/v1/usage_report', {parse: text => text.trim().split('\n').slice(0, -1).map(row => JSON.parse(row))}), list = h('div')
	let rows
	const draw = period => {
		rows = (period === 'month' ? monthly(days) : days).toSorted((a, b) => b.date.localeCompare(a.date) || b.used_memory - a.used_memory)
		replace(list, table(['Database', 'Period (UTC)', '#Used memory', '#Memory limit', '#Shards', '#Ops/sec', '#Hours measured'], rows.map(r => [named(r.bdb_name), r.date, bytes(r.used_memory),
			r.provisioned_memory ? bytes(r.provisioned_memory) : 'No limit', r.master_shards_count, count(r.ops_sec), r.measured_hours.toFixed(1)]), 'No usage has been recorded yet.'))
	}
	draw('month')
	return [h('div.head', choice('Group by', [['month', 'Month'], ['day', 'Day']], 'month', draw),
		act('Export CSV', () => downloadCSV('usage.csv', [columns, ...rows.map(r => columns.map(name => r[name]))]))),
	h('p.help.intro', 'Averages over the last 31 days, for the databases that still exist. Like the memory limit, used memory counts replicated data twice. Limits and shards are the current ones.'), list]
}
