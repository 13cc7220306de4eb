// Two devices with PouchDB replicate a database with a cluster, in both directions.
const assert = require("assert");
const PouchDB = require("pouchdb-core")
	.plugin(require("pouchdb-adapter-http"))
	.plugin(require("pouchdb-adapter-memory"))
	.plugin(require("pouchdb-replication"));

const cluster = new PouchDB(process.argv[2]);
const one = new PouchDB("one", { adapter: "memory" });
const two = new PouchDB("two", { adapter: "memory" });

const written = async (device, push, pull) => {
	const done = await device.sync(cluster);
	assert.deepStrictEqual([done.push.docs_written, done.pull.docs_written], [push, pull]);
	assert.deepStrictEqual([...done.push.errors, ...done.pull.errors], []);
};

const change = async (db, id, text) => {
	const doc = await db.get(id);
	doc.text = text;
	await db.put(doc);
};

// The databases have the same documents, by content and revision.
const equal = async () => {
	const all = await Promise.all([cluster, one, two].map(db => db.allDocs({ include_docs: true })));
	const docs = all.map(list => list.rows.map(row => row.doc).sort((a, b) => (a._id < b._id ? -1 : 1)));
	assert.deepStrictEqual(docs[1], docs[0]);
	assert.deepStrictEqual(docs[2], docs[0]);
	return docs[0].length;
};

const live = async () => {
	const feed = two.sync(cluster, { live: true, retry: true });
	const arrived = new Promise(done => two.changes({ since: "now", live: true }).on("change", c => c.id === "live" && done()));
	await cluster.put({ _id: "live", text: "as it happens" });
	await arrived;
	feed.cancel();
	await one.sync(cluster);
};

(async () => {
	const notes = Array.from({ length: 250 }, (_, n) => ({ _id: "note." + n, n, nested: { list: [n / 4, null, { a: "ü" }] } }));
	await one.bulkDocs(notes);
	await written(one, 250, 1); // one is by a service in Go
	await written(two, 0, 251);
	assert.strictEqual((await two.get("by-go")).v, "from a service");
	console.log("equal:", await equal());

	await change(two, "by-go", "by two");
	await two.remove(await two.get("note.7"));
	await written(two, 2, 0);
	await written(one, 0, 2);
	console.log("equal after a change and a deletion:", await equal());

	// Both change one document while they are offline, and two does so twice.
	await change(one, "note.1", "by one");
	await change(two, "note.1", "by two");
	await change(two, "note.1", "by two again");
	for (const device of [one, two, one, two]) await device.sync(cluster);
	await equal();
	const settled = await two.get("note.1", { conflicts: true });
	assert.strictEqual(settled.text, "by one"); // who was first
	assert.strictEqual((await two.get("note.1", { rev: settled._conflicts[0] })).text, "by two again");

	await live();
	console.log("equal after a conflict and a live feed:", await equal());
	await written(one, 0, 0);

	// A filter sees a deletion only through the fields that it keeps.
	const filtered = new PouchDB("filtered", { adapter: "memory" });
	const pull = async () => {
		await filtered.replicate.from(cluster, { filter: doc => doc.n === 3 });
		return (await filtered.allDocs()).rows.length;
	};
	assert.strictEqual(await pull(), 1);
	await one.put({ ...(await one.get("note.3")), _deleted: true });
	await written(one, 1, 0);
	assert.strictEqual(await pull(), 0);
	process.exit(0); // feeds that were cancelled may be open
})().catch(err => {
	console.error(err);
	process.exit(1);
});
