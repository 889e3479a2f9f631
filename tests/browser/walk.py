"""From a notification's link on a phone to the cause and a rollback, as the user of one stack."""

from browser import Browser
from cluster import deploy, enable_console, in_api, problems, until, user, weft

deploy("db", "First version")
deploy("typo", "Move the database")
in_api("echo >/data/order", check=False)
enable_console()
bob = user("bob", "--role operator --stack shop")

with Browser(width=390) as phone:
    problem = until("a problem", lambda: problems("shop_api"))[0]
    phone.open(f"problems/{problem['key']}")
    phone.sign_in(*bob)
    phone.sees("shop_api", "h1")
    phone.sees("FATAL: <b>no such database</b>", "[data-key^=Output]")
    phone.sees("Release 2 (Move the database) changed shop_api")
    phone.sees("Live", "header")
    assert phone.fits()

    # The history leaves out problems that end within seconds.
    until("its history", lambda: problem["key"] in weft("problem history --format json"))
    phone.click("Roll back to release 1")
    phone.sees("DATABASE_URL", "dialog")
    phone.confirm("weft stack rollback shop 1", "shop runs release 1 again")
    assert in_api("echo $DATABASE_URL").endswith("@db/shop")

    until("the end of the problem", lambda: not problems("shop_api"))
    phone.driver.refresh()
    phone.sees("Release 3 has changed it since")
    phone.sees("FATAL", "[data-key^=Output]")
