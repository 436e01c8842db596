"""Views that use both the database and the cluster."""

import raftoral
from django.db import transaction
from django.http import JsonResponse
from django.urls import path
from notes import Note, app, echo, wait
from raftoral.django import client, start_on_commit


def exists(run_id):
    try:
        return bool(client(app).handle(echo, run_id).status())
    except raftoral.CallError as error:
        assert error.code == "NOT_FOUND"
        return False


def commit(request, text):
    with transaction.atomic():
        kept = start_on_commit(echo, value := [text])
        value.clear()
        with transaction.atomic():
            dropped = start_on_commit(echo, text)
            transaction.set_rollback(True)
        is_early = exists(kept)
    Note.objects.create(text=text)
    return JsonResponse({"early": is_early, "dropped": exists(dropped), "result": client(app).handle(echo, kept).result()})


def hold(request):
    run = client(app).start(wait.options(id="held"))
    Note.objects.create(text="held")
    return JsonResponse({"result": run.result()})


urlpatterns = [path("commit/<text>", commit), path("hold", hold)]
