import sys

from pymongo import MongoClient, errors

verb, host, key = sys.argv[1:]
# The names of the members mean nothing outside, so the client looks for the primary itself.
for port in (27011, 27012, 27013):
    member = MongoClient(host, port, directConnection=True, w=3, serverSelectionTimeoutMS=1000, socketTimeoutMS=5000)
    try:
        hello = member.admin.command("hello")
    except errors.ConnectionFailure as error:
        print(error)
        continue
    if (verb, key, port) == ("write", "deploy", 27011) and "setName" not in hello:
        members = [{"_id": n, "host": f"mongo{n}"} for n in (1, 2, 3)]
        member.admin.command("replSetInitiate", {"_id": "rs0", "members": members})
    if hello["isWritablePrimary"]:
        if verb == "write":
            member.app.notes.insert_one({"name": key})
        assert member.app.notes.find_one({"name": key})
        break
else:
    sys.exit("no primary")
