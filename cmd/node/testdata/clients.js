// nano and PouchDB use a cluster in the ways that once failed. The arguments are the server's URL and the way
// in which PouchDB fetches documents: bulk_get or open_revs.
const assert = require("assert");
const { once } = require("events");
const nano = require("nano");
const PouchDB = require("pouchdb-core")
	.plugin(require("pouchdb-adapter-http"))
	.plugin(require("pouchdb-adapter-memory"))
	.plugin(require("pouchdb-replication"));

const [server, mode] = process.argv.slice(2);
let devices = 0;
const device = () => new PouchDB("device" + devices++, { adapter: "memory" });
const ids = async db => (await db.allDocs()).rows.map(row => row.id).sort();
const change = async (db, id, text) => db.put({ ...(await db.get(id)), text });

// Each test gets the URL and the name of an empty database.
const tests = {
	async spool(_, name) {
		const db = nano(server).use(name);
		await db.bulk({ docs: [..."abcde"].map(_id => ({ _id })) });
		const seen = [];
		await once(db.changesReader.spool({ since: 0 }).on("batch", rows => seen.push(...rows.map(row => row.id))), "end");
		assert.deepStrictEqual(seen, [..."abcde"]);
		assert.strictEqual((await db.list({ start_key: "c", limit: 1 })).offset, 2);
	},

	async identifiers(url) {
		const segments = ["v", "_rev", "smith", "", "0", 'q"', "a/b c+%"];
		const all = segments.flatMap(a => segments.map(b => `john.${a}.${b}`)).sort();
		const [one, two] = [device(), device()];
		await one.bulkDocs(all.map(_id => ({ _id, v: _id })));
		await one.replicate.to(url, { batch_size: 5 });
		await two.replicate.from(url, { batch_size: 5 });
		assert.deepStrictEqual(await ids(two), all);
	},

	async unstorable(url) {
		const one = device();
		const deep = Array.from({ length: 70 }).reduce(inner => ({ inner }), {});
		await one.bulkDocs([{ _id: "key", a: { _: 1 } }, { _id: "long", a: "x".repeat(1100000) }, { _id: "deep", deep }, { _id: "first" }]);
		assert.strictEqual((await one.replicate.to(url)).doc_write_failures, 3);
		await one.put({ _id: "later" });
		await one.replicate.to(url);
		assert.deepStrictEqual(await ids(new PouchDB(url)), ["first", "later"]);
	},

	// The winning revision depends on hashes, so several documents cover both orders.
	async resolution(url) {
		const [cluster, one, two] = [new PouchDB(url), device(), device()];
		for (let n = 0; n < 16; n++) {
			const id = "doc" + n;
			await cluster.put({ _id: id, text: "first" });
			await one.sync(cluster);
			await change(cluster, id, "cluster " + n);
			const own = await change(one, id, "device " + n);
			await one.replicate.to(cluster);
			for (const db of [one, two]) await db.replicate.from(cluster);
			const theirs = await cluster.get(id);
			await one.put({ _id: id, _rev: own.rev, text: "resolved" });
			if (n % 4 === 0) await one.replicate.to(cluster); // a live push comes between the two steps
			await one.remove(theirs);
			await one.replicate.to(cluster);
			for (const db of [one, two]) await db.replicate.from(cluster);
			for (const db of [cluster, one, two]) {
				const doc = await db.get(id, { conflicts: true });
				assert.deepStrictEqual([doc.text, doc._conflicts], ["resolved", undefined], `${id} in ${db.name}`);
			}
		}
	},

	// Of the two devices that still have the old content, one pushes first and the other only pulls.
	async revival(url) {
		const [cluster, offline, pusher, puller] = [new PouchDB(url), device(), device(), device()];
		await cluster.put({ _id: "a", text: "first" });
		await offline.replicate.from(cluster);
		await change(cluster, "a", "old");
		for (const db of [pusher, puller]) await db.replicate.from(cluster);
		await cluster.remove(await cluster.get("a"));
		await change(offline, "a", "revived");
		await offline.replicate.to(cluster);
		const revived = await cluster.get("a");
		assert.strictEqual(revived.text, "revived");
		await cluster.remove(revived);
		await pusher.replicate.to(cluster);
		for (const db of [offline, pusher, puller]) await db.replicate.from(cluster);
		for (const db of [cluster, offline, pusher, puller]) assert.deepStrictEqual(await ids(db), [], db.name);
	},

	async unsupported(_, name) {
		const couch = nano(server);
		await assert.rejects(couch.use(name).find({ selector: {} }), /_find is not supported/);
		await assert.rejects(couch.use(name).createIndex({ index: { fields: ["a"] } }), /_index is not supported/);
		await assert.rejects(couch.auth("anna", "secret"), /_session is not supported/);
	},

	async fallback(url) {
		let fallbacks = 0;
		const cluster = new PouchDB(url, {
			fetch(target, options) {
				if (target.includes("open_revs")) fallbacks++;
				return target.includes("_bulk_get") ? Promise.reject(new Error("connection lost")) : PouchDB.fetch(target, options);
			},
		});
		await cluster.bulkDocs([{ _id: "a" }, { _id: "b" }, { _id: "c" }]);
		await change(cluster, "a", "second");
		await cluster.remove(await cluster.get("b"));
		const one = device();
		await one.replicate.from(cluster);
		assert.ok(fallbacks > 0);
		assert.deepStrictEqual(await ids(one), ["a", "c"]);
		assert.strictEqual((await one.get("a")).text, "second");
	},
};

(async () => {
	// PouchDB decides once per server whether it uses _bulk_get, so fallback must come first or not at all.
	const { fallback, ...others } = tests;
	for (const [name, test] of Object.entries(mode === "open_revs" ? { fallback, ...others } : others)) {
		await test(`${server}/${mode}-${name}`, `${mode}-${name}`);
		console.log("passed:", name);
	}
	console.log("done");
	process.exit(0);
})().catch(err => {
	console.error(err);
	process.exit(1);
});
