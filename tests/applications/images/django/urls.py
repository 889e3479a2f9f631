from django.contrib.auth.models import User
from django.core.files.storage import default_storage
from django.shortcuts import get_object_or_404, redirect
from django.urls import path


def avatar(request, name):
    if request.method == "POST":
        User.objects.get_or_create(username=name)
        default_storage.save(name, request.FILES["avatar"])
    return redirect(f"/media/{get_object_or_404(User, username=name).username}")


urlpatterns = [path("users/<name>", avatar)]
